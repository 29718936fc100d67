import type { Engine } from '../../src/core/index.js';
import { fileEngine } from '../support/file-engine.js';
import { MemoryEngine } from '../support/memory-engine.js';

/** One empty store of an engine. The suite opens and closes the engines that it returns. */
export interface EngineStore {
  /** The engine of a new process. The previous one has been closed. */
  start(): Engine;
  /** Another node beside the running one. */
  peer?(): Engine;
  /** Makes the engine ask for a claim back. */
  revoke?(dispatcher: string, topic: string): void | Promise<void>;
  /** Ends a claim without waiting for its holder. */
  fence?(dispatcher: string, topic: string): void | Promise<void>;
  /** Removes the store. All its engines have been closed. */
  dispose?(): Promise<void>;
}

export interface EngineUnderTest {
  readonly name: string;
  /** Whether several nodes can share a store. Its `peer`, `revoke` and `fence` are then required. */
  readonly isShared: boolean;
  /** The limit of each wait, for an engine whose takeovers take longer than 20 s. Raise Jest's timeout too. */
  readonly waitLimitMs?: number;
  newStore(temporaryDirectory: () => Promise<string>): Promise<EngineStore>;
}

export const FILE_ENGINE: EngineUnderTest = {
  name: 'file',
  isShared: false,
  async newStore(temporaryDirectory) {
    const dir = await temporaryDirectory();
    return { start: () => fileEngine(dir, { segmentMaxBytes: 200 }).engine };
  },
};

export const MEMORY_ENGINE: EngineUnderTest = {
  name: 'memory',
  isShared: true,
  async newStore() {
    let engine = new MemoryEngine();
    return {
      start: () => (engine = engine.restarted()),
      peer: () => engine.peer(),
      revoke: (dispatcher, topic) => engine.revoke(dispatcher, topic),
      fence: (dispatcher, topic) => engine.fence(dispatcher, topic),
    };
  },
};
