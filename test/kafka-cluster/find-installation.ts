import { ContainerInstallation } from './container-installation.js';
import { NotInstalledError, type Installation } from './installation.js';
import { JarInstallation } from './jar-installation.js';

const ENGINES = ['docker', 'podman'];
const OLDEST_KAFKA = '3.3.2';

let found: Promise<Installation> | undefined;

/**
 * Finds Java and the Kafka jars, and falls back to the Kafka image if a container engine responds. Setting
 * MMMQ_KAFKA_CONTAINER to `docker` or `podman` forces the image.
 * @throws {NotInstalledError} if neither is available
 */
export function findInstallation(): Promise<Installation> {
  found ??= find(process.env['MMMQ_KAFKA_CONTAINER'] ?? '');
  return found;
}

/** The oldest Kafka release that the publisher supports. Needs Java and Maven. */
export function findOldestInstallation(): Promise<Installation> {
  return JarInstallation.find(OLDEST_KAFKA);
}

async function find(wantedEngine: string): Promise<Installation> {
  if (wantedEngine !== '') {
    const container = await ContainerInstallation.find(wantedEngine);
    if (container === undefined)
      throw new NotInstalledError(`${wantedEngine} (from MMMQ_KAFKA_CONTAINER) does not respond; start it`);
    return container;
  }
  try {
    return await JarInstallation.find();
  } catch (error) {
    if (!(error instanceof NotInstalledError)) throw error;
    for (const engine of ENGINES) {
      const container = await ContainerInstallation.find(engine);
      if (container !== undefined) return container;
    }
    throw error;
  }
}
