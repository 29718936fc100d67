import { registerAs } from '@nestjs/config';
import type { Settings } from '../settings.js';
import { loadSettings } from './settings.loader.js';

/**
 * The standalone settings, for `ConfigModule.forRoot({ load: [settingsConfiguration], ignoreEnvFile: true })`. Inject
 * them with `@Inject(settingsConfiguration.KEY)`. The loader reads and validates .env itself, so ConfigModule must not.
 */
export const settingsConfiguration = registerAs('mmmq', (): Settings =>
  loadSettings({ cwd: process.cwd(), env: process.env }),
);
