import { configureGlobal } from 'fast-check';

/** Fixed, so that every run checks the same cases. Another value explores new ones. */
export const SEED = Number(process.env['MMMQ_CRASH_SEED'] ?? 1);

configureGlobal({ seed: SEED });

export * from 'fast-check';
