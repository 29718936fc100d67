export type { InboxQuery, InboxTransactions } from './inbox-transactions.port.js';
export {
  drizzleTransactions,
  knexTransactions,
  mikroOrmTransactions,
  prismaTransactions,
  typeOrmTransactions,
  type MikroOrmSource,
  type PrismaSource,
  type TransactionSource,
} from './library.transactions.js';
export { pgTransactions, type PgPool } from './pg.transactions.js';
