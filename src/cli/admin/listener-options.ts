/** The option of a listener for each flag of `dispatchers set` that has one. */
const OPTION_OF_FLAG: Readonly<Record<string, string>> = {
  order: 'order',
  concurrency: 'concurrency',
  window: 'window',
  rate: 'rate.perSecond',
  burst: 'rate.burst',
  ttl: 'ttlMs',
  expired: 'expired',
  timeout: 'timeoutMs',
  maxResends: 'maxResends',
  maxAttempts: 'maxAttempts',
  maxCrashes: 'maxCrashes',
  backoffInitial: 'backoff.initialMs',
  backoffMax: 'backoff.maxMs',
  batch: 'batch.maxMessages',
  batchBytes: 'batch.maxBytes',
};

/** Says where a listener's application sets what the flags ask for. */
export function listenerAdvice(name: string, flags: object): string {
  const path = `events.listeners.${name}`;
  const options = Object.entries(OPTION_OF_FLAG).flatMap(([flag, option]) =>
    flag in flags ? `${path}.${option}` : [],
  );
  const topics = 'pattern' in flags ? ' Its decorator has its topics.' : '';
  return `set ${options.join(' and ') || path} of MmmqModule (LocalModule: listeners.${name}), and restart.${topics}`;
}
