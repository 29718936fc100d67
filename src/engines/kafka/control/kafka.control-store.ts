import {
  controlChangeOf,
  ErrorCode,
  MmmqError,
  type ControlEntry,
  type ControlStore,
  type PutOptions,
} from '../../../core/index.js';
import type { ControlLog } from './control-log.js';

/** The engine's own keys start with `@`, which no key of the port may. */
export function isEngineKey(key: string): boolean {
  return key.startsWith('@');
}

/** The port's view of the control log. */
export class KafkaControlStore implements ControlStore {
  private isClosed = false;

  constructor(private readonly log: ControlLog) {}

  get(key: string): ControlEntry | undefined {
    return isEngineKey(key) ? undefined : this.log.get(key);
  }

  entries(prefix = ''): readonly ControlEntry[] {
    return this.log.entries(prefix).filter(({ key }) => !isEngineKey(key));
  }

  async put(key: string, value: unknown, { ifVersion }: PutOptions = {}): Promise<number> {
    if (this.isClosed) throw new MmmqError(ErrorCode.CLOSED, `cannot store ${key}: the broker is stopping`);
    const { json } = controlChangeOf(key, value);
    return this.log.put({ key, value: json === undefined ? undefined : JSON.parse(json), ifVersion });
  }

  refresh(): Promise<void> {
    return this.log.refresh();
  }

  onChange(listener: (key: string, entry: ControlEntry | undefined) => void): () => void {
    return this.log.changes.add((key, entry) => {
      if (!isEngineKey(key)) listener(key, entry);
    });
  }

  /** Rejects later puts. */
  close(): void {
    this.isClosed = true;
  }
}
