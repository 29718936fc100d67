import { existsSync } from 'node:fs';
import { delimiter, join } from 'node:path';

/** playwright-core downloads no browser, so the tests use the installed one. */
export function findChromium() {
  const onPath = (process.env.PATH ?? '')
    .split(delimiter)
    .flatMap((folder) => ['chromium', 'chromium-browser', 'google-chrome'].map((name) => join(folder, name)));
  const found = process.env.CHROMIUM ?? onPath.find((path) => existsSync(path));
  if (found !== undefined) return found;
  throw new Error('Chromium is not installed: run "apt-get install chromium", or set CHROMIUM to its path');
}
