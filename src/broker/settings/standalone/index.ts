/** Reads the settings file and the environment. It has its own entry point, so that applications do not load YAML. */
export { settingsConfiguration } from './settings.configuration.js';
export { loadSettings } from './settings.loader.js';
