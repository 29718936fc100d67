import { IsEmail, IsNotEmpty, IsString } from 'class-validator';

/** The request body: `{"item":"tea","email":"ann@example.com","card":"valid"}`. */
export class NewOrder {
  @IsString()
  @IsNotEmpty()
  readonly item!: string;

  @IsEmail()
  readonly email!: string;

  /** The card `declined` fails the payment. */
  @IsString()
  readonly card!: string;
}
