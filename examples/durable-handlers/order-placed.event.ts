export class OrderPlaced {
  readonly placedAt = new Date();

  constructor(
    readonly orderId: string,
    readonly email: string,
    readonly cents: number,
  ) {}

  /** A durable handler gets an instance of this class, so the getter works there too. */
  get total(): string {
    return (this.cents / 100).toFixed(2);
  }
}
