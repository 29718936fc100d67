import type { VNode } from 'preact';
import type { HandlerEvent } from '../../format/handler-event.js';
import { visible } from '../../format/visible.js';

/** For a table. An event of cqrs is named after its class, which is then shown once. */
export function EventName({ event }: { readonly event: HandlerEvent | undefined }): VNode | null {
  if (event === undefined) return null;
  const { name, className = name } = event;
  return (
    <div>
      <strong>{visible(name)}</strong>
      {className !== name && <span class="muted"> {visible(className)}</span>}
    </div>
  );
}

export function eventFacts(event: HandlerEvent | undefined): readonly (readonly [string, string | undefined])[] {
  return [
    ['Event', event?.name],
    ['Class', event?.className],
  ];
}
