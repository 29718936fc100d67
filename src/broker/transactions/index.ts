export { TransactionalPublisher, type StagedReceipt } from './transactional.publisher.js';
