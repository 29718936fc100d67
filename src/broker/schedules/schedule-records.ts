import type { ControlEntry, ControlStore } from '../../core/index.js';
import type { ScheduleSettings } from '../settings/index.js';
import { type Progress, Schedule } from './schedule.js';

const DEFINITION = 'schedule/';
const PROGRESS = 'schedule-progress/';

interface StoredDefinition {
  readonly settings: ScheduleSettings;
  readonly sinceMs: number;
}

/** All schedules and their progress. Names are compared ignoring case. */
export class ScheduleRecords {
  private readonly fixed: ReadonlyMap<string, Schedule>;
  private readonly parsed = new Map<string, { readonly version: number; readonly schedule: Schedule }>();

  /** @param fixed the schedules from settings or code; they shadow stored ones with the same name */
  constructor(
    private readonly control: ControlStore,
    fixed: readonly Schedule[],
  ) {
    this.fixed = new Map(fixed.map((schedule) => [schedule.name.toLowerCase(), schedule]));
  }

  all(): readonly Schedule[] {
    const stored = this.control.entries(DEFINITION).map((entry) => this.scheduleOf(entry));
    return [...this.fixed.values(), ...stored.filter(({ name }) => !this.fixed.has(name.toLowerCase()))];
  }

  find(name: string): Schedule | undefined {
    return this.fixed.get(name.toLowerCase()) ?? this.stored(name);
  }

  /** The schedule from the admin API, even if it is shadowed. */
  stored(name: string): Schedule | undefined {
    const entry = this.control.get(keyOf(DEFINITION, name));
    return entry === undefined ? undefined : this.scheduleOf(entry);
  }

  /** The version is 0 if there is no progress yet. */
  progressOf(name: string): { readonly progress: Progress | undefined; readonly version: number } {
    const entry = this.control.get(keyOf(PROGRESS, name));
    return { progress: entry?.value as Progress | undefined, version: entry?.version ?? 0 };
  }

  /** @throws {MmmqError} CONFLICT if another node has changed the progress since `ifVersion` */
  async putProgress(name: string, progress: Progress, ifVersion: number): Promise<void> {
    await this.control.put(keyOf(PROGRESS, name), progress, { ifVersion });
  }

  async put(definition: StoredDefinition): Promise<void> {
    await this.control.put(keyOf(DEFINITION, definition.settings.name), definition);
  }

  /** A crash in between leaves only the progress, whose timing matches no later schedule. */
  async remove(name: string): Promise<void> {
    await this.control.put(keyOf(DEFINITION, name), undefined);
    this.parsed.delete(keyOf(DEFINITION, name));
    if (!this.fixed.has(name.toLowerCase())) await this.control.put(keyOf(PROGRESS, name), undefined);
  }

  /** Calls the listener when any node adds, changes or removes a schedule. */
  onChange(listener: () => void): () => void {
    return this.control.onChange((key) => {
      if (key.startsWith(DEFINITION)) listener();
    });
  }

  private scheduleOf({ key, value, version }: ControlEntry): Schedule {
    const known = this.parsed.get(key);
    if (known?.version === version) return known.schedule;
    const { settings, sinceMs } = value as StoredDefinition;
    const schedule = new Schedule(settings, 'api', sinceMs);
    this.parsed.set(key, { version, schedule });
    return schedule;
  }
}

function keyOf(kind: string, name: string): string {
  return kind + name.toLowerCase();
}
