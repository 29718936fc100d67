import { MemoryEngine } from '../support/memory-engine.js';
import { installTestEngine } from '../support/test-engine.js';

const engines = new Map<string, MemoryEngine>();
const copyOf = (rootDir: string): MemoryEngine => engines.get(rootDir)?.restarted() ?? new MemoryEngine();

installTestEngine({
  async embedded(rootDir) {
    const engine = copyOf(rootDir);
    engines.set(rootDir, engine);
    return { engine };
  },
  async observer(rootDir) {
    const engine = copyOf(rootDir);
    await engine.open();
    return engine;
  },
});
