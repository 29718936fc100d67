import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';

export const DEBEZIUM_POM = 'debezium.pom.xml';
export const REGISTRY_POM = 'registry.pom.xml';

/** Returns the Kafka version specified in pom.xml. */
export function wantedKafkaVersion(): Promise<string> {
  return versionIn('pom.xml', 'kafka');
}

export function wantedDebeziumVersion(): Promise<string> {
  return versionIn(DEBEZIUM_POM, 'debezium');
}

export async function versionIn(file: string, product: string): Promise<string> {
  const pom = join(kafkaClusterDirectory(), file);
  const version = new RegExp(`<${product}\\.version>(.*?)<`).exec(await readFile(pom, 'utf8'))?.[1];
  if (version === undefined) throw new Error(`${pom} has no ${product}.version`);
  return version;
}

/** Returns the path of test/kafka-cluster, even when running from compiled output. */
export function kafkaClusterDirectory(): string {
  let directory = import.meta.dirname;
  while (!existsSync(join(directory, 'pom.xml'))) {
    if (directory === dirname(directory)) throw new Error(`no pom.xml above ${import.meta.dirname}`);
    directory = dirname(directory);
  }
  return directory;
}
