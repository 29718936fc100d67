export { TransactionalProducer, type TopicRecord } from './transactional.producer.js';
