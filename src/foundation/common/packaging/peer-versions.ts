import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { ErrorCode, MmmqError } from '../../core/index.js';
import { installedRequire } from './installed-packages.js';

/**
 * The supported versions of optional peers, oldest first. package.json accepts any version, because npm would otherwise
 * refuse an application that has another one for its own use.
 */
export const SUPPORTED_PEERS = {
  '@aws-sdk/client-s3': ['^3.0.0'],
  '@platformatic/kafka': ['1.35.0', '2.12.1', '2.20.0'],
  ajv: ['^8.17.0'],
  'ajv-formats': ['^3.0.1'],
  avsc: ['^5.7.9'],
  'json-schema-to-typescript': ['^15.0.0', '^16.0.0', '^17.0.0', '^18.0.0'],
  'node-pg-migrate': ['^9.0.0'],
  pg: ['^8.16.0'],
  protobufjs: ['^8.8.1'],
} as const;

type Peer = keyof typeof SUPPORTED_PEERS;

const checked = new Set<Peer>();

/**
 * Checks a peer before a feature loads it. An older major lacks what the feature calls. Any other unsupported version
 * gets one warning, because pnpm and Yarn have always installed it, and such an application must go on starting.
 * @throws {MmmqError} PACKAGE_MISSING for an older major
 */
export function checkPeerVersion(name: Peer): void {
  if (checked.has(name)) return;
  const version = installedVersion(name);
  const ranges = SUPPORTED_PEERS[name];
  if (version !== undefined && !ranges.some((range) => isInRange(version, range))) {
    const problem =
      `this feature of mmmq needs ${name} ${ranges.join(' or ')}, but ${version} is installed: ` +
      `run "npm install ${name}@${ranges[0]}"`;
    if (majorOf(version) < majorOf(ranges[0])) throw new MmmqError(ErrorCode.PACKAGE_MISSING, problem);
    process.emitWarning(problem, { code: 'MMMQ_UNSUPPORTED_PEER' });
  }
  checked.add(name);
}

function isInRange(version: string, range: string): boolean {
  if (!range.startsWith('^')) return version === range;
  return majorOf(version) === majorOf(range) && version.localeCompare(range.slice(1), 'en', { numeric: true }) >= 0;
}

function majorOf(versionOrRange: string): number {
  return Number.parseInt(versionOrRange.replace('^', ''), 10);
}

/** Undefined if the package is missing, which its loader reports, or is inside a bundle. */
export function installedVersion(name: string): string | undefined {
  try {
    const load = installedRequire();
    // Some packages do not export their manifest, and Plug'n'Play has no folders to search.
    const paths = (load.resolve.paths(name) ?? []).map((folder) => join(folder, name, 'package.json'));
    return (load(paths.find((path) => existsSync(path)) ?? `${name}/package.json`) as { version?: string }).version;
  } catch {
    return undefined;
  }
}
