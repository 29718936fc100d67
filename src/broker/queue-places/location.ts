/** `dir` is a real path, so all spellings of a directory are one location. */
export type Location = { readonly dir: string; readonly lockWaitMs: number } | { readonly memory: string };
