import { StopSignals } from './server/stop-signals.js';
import { enlargeThreadPool } from './server/thread-pool.js';

/**
 * Node opens all of a program's modules concurrently: about 300 files, where the limit may be 256. Loading them in
 * stages limits that to the largest stage.
 */
const PRELOAD_STAGES = [
  'reflect-metadata',
  '@nestjs/common',
  '@nestjs/core',
  './message/index.js',
  './broker/settings/standalone/index.js',
  './broker/storage/index.js',
];

enlargeThreadPool();
const signals = new StopSignals();
for (const stage of PRELOAD_STAGES) await import(stage);
const { runBroker } = await import('./server/broker.process.js');
await runBroker(signals);
