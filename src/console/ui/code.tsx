import type { VNode } from 'preact';
import { useMemo, useState } from 'preact/hooks';
import { indentJson, isJson } from '../format/json.js';
import { visible } from '../format/visible.js';
import { Button } from './button.js';

/** Longer text is shown only as it is stored, because an element per token would freeze the page. */
const MAX_FORMATTED_LENGTH = 100_000;

/** Text from a producer or a consumer. JSON is formatted until the reader asks for the exact bytes. */
export function Code({ title, text }: { readonly title: string; readonly text: string }): VNode {
  const [isExact, setExact] = useState(false);
  const [copied, setCopied] = useState<string>();
  const tokens = useMemo(
    () => (text.length <= MAX_FORMATTED_LENGTH && isJson(text) ? indentJson(text) : undefined),
    [text],
  );
  const copy = (): Promise<void> => navigator.clipboard.writeText(text).then(() => setCopied(text));
  return (
    <div class="code">
      <div class="code-head">
        <h3>{title}</h3>
        {tokens && (
          <label class="check">
            <input type="checkbox" checked={isExact} onChange={() => setExact(!isExact)} />
            Exact bytes
          </label>
        )}
        {isSecureContext && (
          <Button icon={copied === text ? 'ok' : 'copy'} label={`Copy: ${title}`} tone="quiet" isSmall onClick={copy} />
        )}
      </div>
      <pre tabIndex={0} role="group" aria-label={title}>
        {tokens === undefined || isExact
          ? visible(text) || <span class="muted">(empty)</span>
          : tokens.map(({ kind, text: token }) =>
              kind === 'plain' ? token : <span class={`json-${kind}`}>{visible(token)}</span>,
            )}
      </pre>
    </div>
  );
}
