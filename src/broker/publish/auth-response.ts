import { rejectionResponse, type HttpAnswer } from '../../common/http/index.js';
import type { AuthError } from '../auth/index.js';

/** The response to a publish that is denied. */
export function authResponse({ status, message, headers }: AuthError): HttpAnswer {
  return { ...rejectionResponse({ status, reason: message }), headers };
}
