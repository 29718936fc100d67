export { createTopic, deleteRecords, deleteTopic } from './topic-administration.js';
