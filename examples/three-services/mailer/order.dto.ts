import { IsEmail, IsNotEmpty, IsString } from 'class-validator';

/**
 * The fields that the mailer needs. An order without them can never be mailed and immediately becomes a dead letter.
 */
export class Order {
  @IsString()
  @IsNotEmpty()
  readonly id!: string;

  @IsString()
  @IsNotEmpty()
  readonly item!: string;

  @IsEmail()
  readonly email!: string;
}
