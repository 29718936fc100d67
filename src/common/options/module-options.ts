import { MmmqError, settingsError } from '../../core/index.js';

/** The options that `ConfigurableModuleBuilder` reads in `forRootAsync`. It would silently ignore any other. */
export const ASYNC_OPTION_NAMES: readonly string[] = [
  'imports',
  'inject',
  'useFactory',
  'useClass',
  'useExisting',
  'provideInjectionTokensFrom',
];

/**
 * The error for a module class that was imported without `forRoot`, and so would silently do nothing.
 * @param example the arguments of `forRoot` to show
 */
export function importedWithoutOptions(module: string, example: string): MmmqError {
  return settingsError(`${module} was imported without options; import ${module}.forRoot(${example}) instead`);
}
