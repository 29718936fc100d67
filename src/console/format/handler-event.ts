/** Each durable handler has a topic of its own, with this prefix and its name. */
const HANDLER_TOPIC_PREFIX = 'handler.';

/** What was emitted or published for a durable handler. */
export interface HandlerEvent {
  readonly name: string;
  readonly className: string | undefined;
}

/** Undefined for any other message. */
export function handlerEventOf(topic: string, message: string | null): HandlerEvent | undefined {
  if (message === null || !topic.startsWith(HANDLER_TOPIC_PREFIX)) return undefined;
  try {
    const { event, class: className, args } = (JSON.parse(message) as { content: Record<string, unknown> }).content;
    if (typeof event !== 'string' || !Array.isArray(args)) return undefined;
    return { name: event, className: typeof className === 'string' ? className : undefined };
  } catch {
    return undefined;
  }
}
