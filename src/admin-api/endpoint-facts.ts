import type { DispatcherRequest } from './dispatchers.js';

const BODIES: Readonly<Record<NonNullable<DispatcherRequest['body']>, string>> = {
  message: '',
  content: 'only the content',
  'cloudevents-binary': 'a CloudEvent in binary mode',
  'cloudevents-structured': 'a CloudEvent in structured mode',
};

/** Labels and texts for the endpoint settings that a dispatcher has, for the CLI and the console. */
export function endpointFacts(settings: DispatcherRequest): (readonly [label: string, text: string])[] {
  const { maxAttempts, answer, body, headers = {}, signingSecrets = [], caSecret, proxy, filter } = settings;
  const sent = Object.entries(headers).map(([name, value]) =>
    typeof value === 'string' ? name : `${name} (secret ${value.secret})`,
  );
  const wanted = Object.entries(filter?.headers ?? {}).map(([name, values]) => `${name} is ${values.join(' or ')}`);
  const facts: (readonly [string, string])[] = [
    ['Attempts', maxAttempts === undefined ? '' : `at most ${maxAttempts}`],
    ['Answer', answer === 'status' ? 'any 2xx status' : ''],
    ['Body', BODIES[body ?? 'message']],
    ['Headers', sent.join(', ')],
    ['Signed with', signingSecrets.join(', ')],
    ['CA secret', caSecret ?? ''],
    ['Proxy', proxy === true ? 'HTTPS_PROXY' : ''],
    ['Filter', wanted.join(', and ')],
  ];
  return facts.filter(([, text]) => text !== '');
}
