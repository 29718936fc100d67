import { OptionRules } from '../../common/options/index.js';

/** The default, relative to the application's global prefix. */
export const PUBLISH_PATH = 'messages';

export const ROUTE_PATH = /^(?:\/(?!\.\.?(?:\/|$))[A-Za-z0-9._~-]+)+$/;

/**
 * Validates the `path` option and removes its leading slash.
 * @param origin the caller, for error messages: `BrokerModule.forRoot`
 * @throws {InvalidValueError} if the path is invalid
 */
export function publishPathOf(path: unknown, origin: string): string {
  if (path === undefined) return PUBLISH_PATH;
  if (typeof path === 'string' && ROUTE_PATH.test(path)) return path.slice(1);
  throw new OptionRules(origin).invalid(
    'path',
    path,
    'must start with "/" and have segments of A-Z, a-z, 0-9, ".", "_", "~" and "-", as in /broker/messages',
  );
}
