import type { SASLOptions } from '@platformatic/kafka';
import type { KafkaClient } from './kafka-client.loader.js';
import type { BearerCredentials } from './kafka-protocol.port.js';
import { KafkaRequestError, KafkaRequestFailure } from './kafka-request.error.js';

/**
 * Gets a token and returns the library's SASL options for one connection.
 *
 * The library takes a rejected token for a success, because Kafka reports it in the payload (RFC 7628). Its
 * reauthentication timer also overflows with a long-lived token. So the session lifetime is hidden from it, and the
 * caller replaces the connection instead.
 * @param onLifetime called if the broker limits the session
 * @throws {KafkaRequestError} if there is no token
 */
export async function bearerOptions(
  { saslOAuthBearer }: Pick<KafkaClient, 'saslOAuthBearer'>,
  { token, extensions }: BearerCredentials,
  onLifetime: (lifetimeMs: number) => void,
): Promise<SASLOptions> {
  const current = await token();
  return {
    mechanism: 'OAUTHBEARER',
    authenticate: (_mechanism, connection, api, _username, _password, _token, callback) => {
      saslOAuthBearer.authenticate(api, connection, current, { ...extensions }, (error, response) => {
        if (response === undefined || error) return callback(error);
        if (response.authBytes.length > 0) return callback(rejected());
        if (response.sessionLifetimeMs > 0n) onLifetime(Number(response.sessionLifetimeMs));
        return callback(null, { ...response, sessionLifetimeMs: 0n });
      });
    },
  };
}

function rejected(): KafkaRequestError {
  return new KafkaRequestError('the broker rejected the token', KafkaRequestFailure.AUTHENTICATION_FAILED, false);
}
