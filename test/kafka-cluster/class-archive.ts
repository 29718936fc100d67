import { mkdtemp, readdir, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { findInstallation } from './find-installation.js';
import { JarInstallation } from './jar-installation.js';
import { readWithJava } from './java-consumers.js';
import { KafkaCluster } from './kafka-cluster.js';

/**
 * Creates a class data sharing archive of the classes that a cluster loads, unless it exists. The Kafka lane starts
 * hundreds of JVMs, and each would spend most of its startup on loading those classes.
 */
export async function prepareClassArchive(): Promise<void> {
  const installation = await findInstallation();
  if (!(installation instanceof JarInstallation)) return;
  await installation.archiveClasses(async () => {
    const lists = await mkdtemp(join(tmpdir(), 'mmmq-kafka-classes-'));
    try {
      await exercise(installation.listingClassesIn(lists));
      const texts = await Promise.all((await readdir(lists)).map((name) => readFile(join(lists, name), 'utf8')));
      return [...new Set(texts.flatMap(entriesOf))];
    } finally {
      await rm(lists, { recursive: true, force: true });
    }
  });
}

async function exercise(installation: JarInstallation): Promise<void> {
  const cluster = await KafkaCluster.start({ security: 'sasl-ssl', installation });
  try {
    await cluster.createTopic({ name: 'training' });
    await readWithJava(cluster, 'training');
    // A killed JVM may leave its list incomplete.
    await cluster.stop(1);
  } finally {
    await cluster.close();
  }
}

/** Removes the ids, which are unique only within one list, and the classes of custom loaders, which refer to them. */
function entriesOf(list: string): string[] {
  return list
    .split('\n')
    .filter((line) => line !== '' && !line.includes(' source: '))
    .map((line) => line.replace(/ id: \d+$/, ''));
}
