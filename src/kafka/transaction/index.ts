export { isExpiredId, TransactionalProducer, type TopicRecord } from './transactional.producer.js';
