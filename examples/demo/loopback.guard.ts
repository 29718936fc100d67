import type { IncomingMessage } from 'node:http';
import { type CanActivate, type ExecutionContext } from '@nestjs/common';

/**
 * The demo listens only on 127.0.0.1 and asks for no token. Checking `Host` keeps out a web page that points its own
 * domain at that address. A real application sets `auth`, or uses the guard that protects its own admin pages.
 */
export class LoopbackGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const { host = '' } = context.switchToHttp().getRequest<IncomingMessage>().headers;
    return /^(127\.0\.0\.1|localhost):\d+$/.test(host);
  }
}
