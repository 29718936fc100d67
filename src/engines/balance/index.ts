export { Balance, type Ranks } from './balance.js';
export { Owners, type WorkCard } from './owners.js';
