export * from '../../src/engines/memory/memory.engine.js';
