export { type GuestServer, type GuestServerOptions, serveGuest } from './guest.server.js';
