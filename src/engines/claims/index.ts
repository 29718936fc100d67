export { ClaimTable, type Offer, roleGroupOf, type Seat, type SeatEvents } from './claim-table.js';
export { type Holdings, NodeClaims, seatedAt } from './node-claims.js';
