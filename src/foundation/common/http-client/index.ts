export { isNoRouteStatus } from './no-route.js';
export {
  credentialsIn,
  hideCredentials,
  hideCredentialsInError,
  MIN_CONFIDENTIAL_LENGTH,
} from './quoted-credentials.js';
export { retryAfterMs } from './retry-after.js';
export { requestOnce, responseText } from './small-request.js';
export { tolerateContinue } from './tolerate-continue.js';
export { toleratePaddedLength } from './tolerate-padded-length.js';
export { USER_AGENT, withUserAgent } from './user-agent.js';
