import type { OutgoingHttpHeaders } from 'node:http';
import { extname } from 'node:path';

export const PAGE = 'index.html';

/** The page may load and call only its own origin. Trusted Types make the browser refuse any HTML built from text. */
const CONTENT_SECURITY_POLICY = [
  "default-src 'none'",
  "script-src 'self'",
  "style-src 'self'",
  "img-src 'self'",
  "connect-src 'self'",
  "base-uri 'none'",
  "form-action 'none'",
  "frame-ancestors 'none'",
  "require-trusted-types-for 'script'",
].join('; ');

export const SECURITY_HEADERS: OutgoingHttpHeaders = {
  'content-security-policy': CONTENT_SECURITY_POLICY,
  'cross-origin-resource-policy': 'same-origin',
  'referrer-policy': 'no-referrer',
  'x-content-type-options': 'nosniff',
  'x-frame-options': 'DENY',
};

const MEDIA_TYPES: Readonly<Record<string, string>> = {
  '.css': 'text/css; charset=utf-8',
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.svg': 'image/svg+xml',
};

/** The build puts a hash of their content in the names of these files, so a browser may keep them. */
const HASHED = /\.(css|js|svg)$/;

export function headersOfFile(name: string): OutgoingHttpHeaders {
  return {
    'content-type': MEDIA_TYPES[extname(name)] ?? 'text/plain; charset=utf-8',
    'cache-control': HASHED.test(name) ? 'public, max-age=31536000, immutable' : 'no-cache',
  };
}
