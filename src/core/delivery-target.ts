import { InvalidValueError } from './mmmq.error.js';

/** What a dispatcher delivers to: a {@link Host}, an {@link ExactUrl}, a {@link KafkaTarget}, or local listeners. */
export interface DeliveryTarget {
  readonly origin: string;
  readonly path: string;
  /** The URL of a path at this target, for a request or a log. */
  url(suffix: string): string;
  toString(): string;
}

/** The listeners of the application that holds the broker. Only `LocalModule` has a client for it. */
export const LOCAL_TARGET: DeliveryTarget = { origin: 'local', path: '', url: () => 'local', toString: () => 'local' };

const KAFKA_TARGET = /^kafka:([A-Za-z0-9][A-Za-z0-9._-]{0,99})$/;

/** A Kafka destination that a dispatcher delivers to instead of a consumer: `kafka:orders`. */
export class KafkaTarget implements DeliveryTarget {
  readonly path = '';

  private constructor(
    readonly origin: string,
    /** The logical destination. Its Kafka topic is configured separately. */
    readonly destination: string,
  ) {}

  /** @throws {InvalidValueError} unless the target has the form `kafka:<destination>` */
  static of(target: string): KafkaTarget {
    const destination = KAFKA_TARGET.exec(target)?.[1];
    if (destination === undefined)
      throw new InvalidValueError(
        'target',
        target,
        'a target must have the form kafka:<destination>, as in kafka:orders',
      );
    return new KafkaTarget(target, destination);
  }

  url(): string {
    return this.origin;
  }

  toString(): string {
    return this.origin;
  }
}
