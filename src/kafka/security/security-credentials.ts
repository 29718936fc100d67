import type { SecretReference } from './secret-reference.js';

/** Returns a current OAuth access token. Called for each new connection. */
export type KafkaTokenProvider = () => string | Promise<string>;

/** Every credential of any profile. The settings check which ones a profile requires. */
export interface SecurityCredentials {
  readonly username?: SecretReference | undefined;
  readonly password?: SecretReference | undefined;
  readonly ca?: SecretReference | undefined;
  readonly cert?: SecretReference | undefined;
  readonly key?: SecretReference | undefined;
  readonly keyPassword?: SecretReference | undefined;
  readonly token?: SecretReference | KafkaTokenProvider | undefined;
  readonly tokenEndpoint?: string | undefined;
  readonly tokenEndpointCa?: SecretReference | undefined;
  readonly clientId?: SecretReference | undefined;
  readonly clientSecret?: SecretReference | undefined;
  readonly scope?: string | undefined;
  readonly extensions?: Readonly<Record<string, string>> | undefined;
}
