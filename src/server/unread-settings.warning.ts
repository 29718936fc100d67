import { resolve } from 'node:path';
import { Logger } from '@nestjs/common';
import { CONFIG_FILE_VARIABLE, DEFAULT_CONFIG_FILE, readText } from '../broker/settings/index.js';

const LOOK_ALIKES = ['config/mmmq.yml', 'mmmq.yaml', 'mmmq.yml'];

/** Without a warning, the broker would start with none of the dispatchers and tokens in such a file. */
export function warnOfUnreadSettings(cwd: string, env: NodeJS.ProcessEnv): void {
  const exists = (file: string): boolean => readText(resolve(cwd, file)).text !== undefined;
  if (env[CONFIG_FILE_VARIABLE] !== undefined || exists(DEFAULT_CONFIG_FILE)) return;
  const found = LOOK_ALIKES.find(exists);
  if (found === undefined) return;
  new Logger('Broker').warn(
    `${found} is not read by default: move it to ${DEFAULT_CONFIG_FILE}, or pass --config ${found}`,
  );
}
