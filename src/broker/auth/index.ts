export { AuthError } from './auth.error.js';
export { Authenticator, authProviders } from './authenticator.js';
export { Principal } from './principal.js';
