import { IsBoolean, IsNotEmpty, IsOptional, IsString } from 'class-validator';

/** The request body: `{"item":"tea","email":"ann@example.com","express":true}`. */
export class NewOrder {
  @IsString()
  @IsNotEmpty()
  readonly item!: string;

  /** Missing for telephone orders. */
  @IsString()
  @IsOptional()
  readonly email?: string;

  @IsBoolean()
  @IsOptional()
  readonly express?: boolean;
}
