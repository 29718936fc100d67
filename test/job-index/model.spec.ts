import { TinyIndex } from '../queues/support/tiny-index.js';

TinyIndex.isEnabled = true;
await import('../queues/model.spec.js');
