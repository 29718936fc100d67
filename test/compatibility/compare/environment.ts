import { pathToFileURL } from 'node:url';

/**
 * The variables with which a program, and each Node process that it starts, imports `mmmq` from the given folder.
 * @param root `dist`, or the `root` of a released source
 */
export function environmentFor(root: string): Record<string, string> {
  const register = pathToFileURL(`${import.meta.dirname}/register.mjs`).href;
  // A broker that the program starts would take a name with the prefix `MMMQ_` for an unknown setting.
  return { COMPARED_MMMQ_ROOT: root, NODE_OPTIONS: `--import=${register}` };
}
