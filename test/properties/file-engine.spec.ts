import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, it } from '@jest/globals';
import {
  FileError,
  NodeFileSystem,
  type File,
  type FileSystem,
  type OpenMode,
} from '../../src/foundation/common/file-system/index.js';
import type { TopicLog } from '../../src/foundation/core/index.js';
import * as fc from '../support/fast-check.js';
import { fileEngine, readTexts } from '../support/file-engine.js';

async function inTemporaryDirectory(work: (dir: string) => Promise<void>): Promise<void> {
  const dir = await mkdtemp(join(tmpdir(), 'mmmq-test-'));
  try {
    await work(dir);
  } finally {
    await rm(dir, { recursive: true, force: true });
  }
}

/**
 * The real file system with a simulated crash. Every mutating call from the `lastCall`-th on fails. If that call is a
 * write, it is torn.
 */
class CrashingFileSystem extends NodeFileSystem implements FileSystem {
  calls = 0;

  constructor(
    private readonly lastCall: number,
    private readonly tornPart: number,
  ) {
    super();
  }

  override async open(path: string, mode: OpenMode): Promise<File> {
    this.crashIfDue('open', path);
    const file = await super.open(path, mode);
    const change =
      <A extends unknown[], R>(operation: string, act: (...args: A) => Promise<R>) =>
      async (...args: A): Promise<R> => {
        this.crashIfDue(operation, path);
        return act(...args);
      };
    return {
      path,
      size: () => file.size(),
      isAtLeast: (bytes) => file.isAtLeast(bytes),
      read: (buffer, position) => file.read(buffer, position),
      write: async (buffer, position) => {
        if (this.calls + 1 === this.lastCall)
          await file.write(buffer.subarray(0, Math.floor(buffer.length * this.tornPart)), position);
        this.crashIfDue('write', path);
        return file.write(buffer, position);
      },
      truncate: change('truncate', (size: number) => file.truncate(size)),
      sync: change('sync', () => file.sync()),
      tryLock: () => file.tryLock(),
      isAtItsPath: () => file.isAtItsPath(),
      close: () => file.close(),
    };
  }

  override async makeDirectory(path: string): Promise<boolean> {
    this.crashIfDue('make directory', path);
    return super.makeDirectory(path);
  }

  override async syncDirectory(path: string): Promise<void> {
    this.crashIfDue('sync directory', path);
    return super.syncDirectory(path);
  }

  private crashIfDue(operation: string, path: string): void {
    this.calls += 1;
    if (this.calls >= this.lastCall) throw new FileError(operation, path, 'the process is dead');
  }
}

const payload = fc.string({ minLength: 1, maxLength: 60, unit: 'grapheme' });
const batches = fc.array(fc.array(payload, { minLength: 1, maxLength: 6 }), { minLength: 1, maxLength: 12 });
const TOPICS = ['a', 'b.c'];

describe('the file engine', () => {
  it('matches a list model across segment rotation, reads and restarts', async () => {
    await fc.assert(
      fc.property(
        batches,
        fc.integer({ min: 1, max: 400 }),
        fc.record({ maxCount: fc.integer({ min: 1, max: 9 }), maxBytes: fc.integer({ min: 1, max: 200 }) }),
        fc.array(fc.nat({ max: 11 }), { maxLength: 3 }),
        (all, segmentMaxBytes, limits, restarts) =>
          inTemporaryDirectory(async (dir) => {
            const model: string[] = [];
            let { engine } = fileEngine(dir, { segmentMaxBytes });
            await engine.open();
            let topic: TopicLog = await engine.create('t');
            for (const [index, batch] of all.entries()) {
              const outcome = await topic.append(batch.map((text) => Buffer.from(text)));
              expect(outcome).toEqual({ offsets: batch.map((_, at) => model.length + at) });
              model.push(...batch);
              if (!restarts.includes(index)) continue;
              await engine.close();
              ({ engine } = fileEngine(dir, { segmentMaxBytes }));
              topic = (await engine.open())[0] as TopicLog;
            }
            expect(topic.nextOffset).toBe(model.length);
            for (let from = 0; from < model.length; from += 3) {
              const entries = await topic.read(from, limits);
              expect(entries.length).toBeGreaterThan(0);
              expect(entries.length).toBeLessThanOrEqual(limits.maxCount);
              expect(entries.map((entry) => entry.payload?.toString())).toEqual(
                model.slice(from, from + entries.length),
              );
            }
            expect(await readTexts(topic)).toEqual(model);
            await engine.close();
          }),
      ),
      { numRuns: 60 },
    );
  });

  it('recovers all acknowledged messages in order, and nothing unsent, after a crash at any call', async () => {
    await fc.assert(
      fc.property(
        batches,
        fc.integer({ min: 1, max: 150 }),
        fc.integer({ min: 1, max: 120 }),
        fc.double({ min: 0, max: 1, noNaN: true }),
        fc.integer({ min: 1, max: 40 }),
        (all, segmentMaxBytes, lastCall, tornPart, recoveryLastCall) =>
          inTemporaryDirectory(async (dir) => {
            const sent = new Map<string, string[]>(TOPICS.map((name) => [name, []]));
            const acknowledged = new Map<string, number>(TOPICS.map((name) => [name, 0]));
            const crashing = fileEngine(dir, {
              segmentMaxBytes,
              fileSystem: new CrashingFileSystem(lastCall, tornPart),
            });
            try {
              await crashing.engine.open();
              const topics = await Promise.all(TOPICS.map((name) => crashing.engine.create(name)));
              for (const [index, batch] of all.entries()) {
                const topic = topics[index % topics.length] as TopicLog;
                sent.get(topic.topic)?.push(...batch);
                const { offsets, failure } = await topic.append(batch.map((text) => Buffer.from(text)));
                acknowledged.set(topic.topic, (acknowledged.get(topic.topic) ?? 0) + offsets.length);
                if (failure !== undefined) break;
              }
            } catch {
              // It crashed during startup.
            }
            // A crashed process releases its lock and file handles.
            await crashing.engine.close();

            // The first recovery crashes too. The second one completes.
            const second = fileEngine(dir, {
              segmentMaxBytes,
              fileSystem: new CrashingFileSystem(recoveryLastCall, tornPart),
            });
            await second.engine.open().catch(() => undefined);
            await second.engine.close();

            const { engine } = fileEngine(dir, { segmentMaxBytes });
            const found = await engine.open();
            for (const name of TOPICS) {
              const topic = found.find((candidate) => candidate.topic === name);
              const texts = topic === undefined ? [] : await readTexts(topic);
              expect(texts.length).toBeGreaterThanOrEqual(acknowledged.get(name) ?? 0);
              expect(texts).toEqual(sent.get(name)?.slice(0, texts.length));
              const next = topic ?? (await engine.create(name));
              expect(await next.append([Buffer.from('used on')])).toEqual({ offsets: [texts.length] });
            }
            await engine.close();
          }),
      ),
      { numRuns: 300 },
    );
  });
});
