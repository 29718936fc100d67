import { describeEngine } from './engine.suite.js';
import { FILE_ENGINE, MEMORY_ENGINE } from './engines.js';

describeEngine(FILE_ENGINE);
describeEngine(MEMORY_ENGINE);
