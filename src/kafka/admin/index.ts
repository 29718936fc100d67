export { createTopic, deleteRecords, deleteTopic, type NewTopic } from './topic-administration.js';
