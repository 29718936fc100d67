export { isNoRouteStatus } from './no-route.js';
export { retryAfterMs } from './retry-after.js';
export { tolerateContinue } from './tolerate-continue.js';
export { USER_AGENT, withUserAgent } from './user-agent.js';
