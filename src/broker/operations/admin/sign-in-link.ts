import { createHash, randomBytes, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { LINK_TOKEN_PREFIX } from '../../../admin-api/index.js';
import { OperationError, TOKEN_PREFIX } from '../../../core/index.js';
import { Principal } from '../../auth/index.js';

const LOOPBACK_ADDRESS = /^(?:::1|(?:::ffff:)?127(?:\.\d+){3})$/;
const PROXY_HEADERS = ['forwarded', 'x-forwarded-for', 'x-real-ip', 'via'];

/** A token that ends with this process, and the link that signs in with it. */
export class SignInLink {
  /** Inspecting an object does not show this field. */
  readonly #token = `${TOKEN_PREFIX}${randomBytes(32).toString('base64url')}`;
  readonly #principal = new Principal('developer', ['admin', 'publish:**']);

  get token(): string {
    return this.#token;
  }

  /** The token is in the fragment, which a browser sends to no server, not even as the referrer. */
  to(consoleUrl: string): string {
    return `${consoleUrl}${LINK_TOKEN_PREFIX}${this.#token}`;
  }

  /**
   * A printed link can end up in a shared log, so it works only on this machine.
   * @returns undefined if the request does not have the token
   * @throws {OperationError} 403
   */
  principalOf({ headers, socket }: IncomingMessage): Principal | undefined {
    if (!timingSafeEqual(hashOf(headers.authorization ?? ''), hashOf(`Bearer ${this.#token}`))) return undefined;
    if (LOOPBACK_ADDRESS.test(socket.remoteAddress ?? '') && !PROXY_HEADERS.some((name) => name in headers))
      return this.#principal;
    throw new OperationError(
      403,
      'the sign-in link works only on the machine that printed it, and not through a proxy or the published port of ' +
        'a container; for those, configure auth with a token from "npx mmmq token create"',
    );
  }
}

function hashOf(text: string): Buffer {
  return createHash('sha256').update(text).digest();
}
