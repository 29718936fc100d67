import { TinyIndex } from '../queues/support/tiny-index.js';

TinyIndex.isEnabled = true;
await import('../queues/large-removals.spec.js');
