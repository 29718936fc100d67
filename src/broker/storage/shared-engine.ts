import type { Engine, MigrationTarget } from '../../core/index.js';
import type { WithSecrets } from '../settings/index.js';

/** An engine that several nodes share. Neither method connects. */
export interface SharedEngine {
  engine(): Engine;
  migrationTarget(): MigrationTarget;
}

/**
 * Loads the code of the selected engine. The imports are dynamic, so that a broker on files loads no client.
 * @returns undefined for the file engine
 */
export async function loadSharedEngine(settings: WithSecrets): Promise<SharedEngine | undefined> {
  switch (settings.engine) {
    case 'postgres': {
      const { PostgresEngine, PostgresMigrationTarget } = await import('../../engines/postgres/index.js');
      const options = settings.postgres as NonNullable<typeof settings.postgres>;
      return { engine: () => new PostgresEngine(options), migrationTarget: () => new PostgresMigrationTarget(options) };
    }
    case 'kafka': {
      const { KafkaEngine, kafkaEngineSettings, KafkaMigrationTarget } = await import('../../engines/kafka/index.js');
      const options = kafkaEngineSettings(settings.kafka);
      return { engine: () => new KafkaEngine(options), migrationTarget: () => new KafkaMigrationTarget(options) };
    }
    default:
      return undefined;
  }
}
