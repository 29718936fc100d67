import { Logger, Module, type DynamicModule } from '@nestjs/common';
import {
  ephemeralWarning,
  type FileSystem,
  guaranteeSingleProcess,
  maxIdleFilesUnder,
  NodeFileSystem,
  openFileLimit,
  OpenFiles,
  pm2WatchWarning,
} from '../../common/file-system/index.js';
import { Unlogged } from '../../common/lifecycle/index.js';
import { SafeLogger } from '../../common/telemetry/index.js';
import { ENGINE, type Engine, GuestEngine } from '../../core/index.js';
import {
  assertNothingLeftBehind,
  checkMovedTo,
  CheckpointStore,
  OffsetIndexStore,
  SegmentStore,
  SharingFileEngine,
} from '../../engines/file/index.js';
import { BROKER_SETTINGS, type BrokerSettings } from '../settings/index.js';
import { loadSharedEngine, type SharedEngine } from './shared-engine.js';

/** Nest token of the {@link FileSystem} used for all access to the data directory. */
export const FILE_SYSTEM = Symbol('mmmq.file-system');

/** Optional Nest token: how long startup waits for another broker to release the data directory. */
export const LOCK_WAIT_MS = Symbol('mmmq.lock-wait-ms');

/** Optional Nest token: true makes this broker a guest. See {@link GuestEngine}. */
export const IS_GUEST = Symbol('mmmq.is-guest');

/** Optional Nest token: the engine of a tool, in place of the one that the settings select. */
export const GIVEN_ENGINE = Symbol('mmmq.given-engine');

/**
 * Provides the engine that the settings select, and the file engine's segment, offset index and checkpoint stores.
 * Exports only {@link ENGINE}. The standalone broker also looks up {@link FILE_SYSTEM} to enable inline writes.
 */
@Unlogged()
@Module({})
export class StorageModule {
  /** @param settings the module that exports {@link BROKER_SETTINGS} */
  static register(settings: DynamicModule): DynamicModule {
    return {
      module: StorageModule,
      imports: [settings],
      providers: [
        { provide: FILE_SYSTEM, useClass: NodeFileSystem },
        {
          provide: OpenFiles,
          useFactory: async (fileSystem: FileSystem) =>
            new OpenFiles(fileSystem, maxIdleFilesUnder(await openFileLimit())),
          inject: [FILE_SYSTEM],
        },
        { provide: SegmentStore, useFactory: (files: OpenFiles) => new SegmentStore(files), inject: [OpenFiles] },
        {
          provide: OffsetIndexStore,
          useFactory: (files: OpenFiles) => new OffsetIndexStore(files),
          inject: [OpenFiles],
        },
        {
          provide: CheckpointStore,
          useFactory: (files: OpenFiles) => new CheckpointStore(files.fileSystem, files),
          inject: [OpenFiles],
        },
        {
          provide: ENGINE,
          useFactory: async (
            broker: BrokerSettings,
            files: OpenFiles,
            segments: SegmentStore,
            offsetIndexes: OffsetIndexStore,
            checkpoints: CheckpointStore,
            lockWaitMs: number | undefined,
            isGuest: boolean | undefined,
            given: Engine | undefined,
          ) => {
            const asNode = (engine: Engine): Engine => (isGuest === true ? new GuestEngine(engine) : engine);
            if (given !== undefined) return asNode(given);
            const shared = await insteadOfFiles(await loadSharedEngine(broker), files.fileSystem, broker);
            if (shared !== undefined) return asNode(shared);
            warnOfDirectory(broker);
            if (broker.storage.singleProcess) guaranteeSingleProcess(broker.storage.rootDir);
            const engine = new SharingFileEngine(
              {
                fileSystem: files.fileSystem,
                files,
                segments,
                offsetIndexes,
                checkpoints,
                logger: new SafeLogger(new Logger('Storage')),
                serveQueues: async (dir) => (await import('../../queues/connection/index.js')).serveDirectory(dir),
              },
              {
                rootDir: broker.storage.rootDir,
                reserveBytes: broker.storage.reserveBytes,
                segmentMaxBytes: broker.segment.maxBytes,
                lockWaitMs,
              },
            );
            return asNode(engine);
          },
          inject: [
            BROKER_SETTINGS,
            OpenFiles,
            SegmentStore,
            OffsetIndexStore,
            CheckpointStore,
            { token: LOCK_WAIT_MS, optional: true },
            { token: IS_GUEST, optional: true },
            { token: GIVEN_ENGINE, optional: true },
          ],
        },
      ],
      exports: [ENGINE],
    };
  }
}

function warnOfDirectory({ storage }: BrokerSettings): void {
  const off = 'mmmq.broker.storage.warn-if-ephemeral (embedded: storage.warnIfEphemeral) to false';
  const ephemeral = ephemeralWarning(storage.rootDir, storage.warnIfEphemeral, off);
  for (const warning of [ephemeral, pm2WatchWarning(storage.rootDir)])
    if (warning !== undefined) new SafeLogger(new Logger('Storage')).warn(warning);
}

async function insteadOfFiles(
  other: SharedEngine | undefined,
  fileSystem: FileSystem,
  { storage: { rootDir }, engine }: BrokerSettings,
): Promise<Engine | undefined> {
  if (other === undefined) return undefined;
  const describeStore = async (): Promise<string> => {
    const target = other.migrationTarget();
    await target.close();
    return target.description;
  };
  await assertNothingLeftBehind(fileSystem, rootDir, engine);
  await checkMovedTo(fileSystem, rootDir, describeStore, new SafeLogger(new Logger('Storage')));
  return other.engine();
}
