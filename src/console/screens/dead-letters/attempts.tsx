import type { VNode } from 'preact';
import type { AttemptView } from '../../../admin-api/index.js';
import { visible } from '../../format/visible.js';
import { Time } from '../../ui/time.js';

/** The failed attempts of a dead letter. The last stack is open, because it usually has the cause. */
export function Attempts({ history }: { readonly history: readonly AttemptView[] }): VNode {
  const lastWithStack = history.findLast(({ stack }) => stack !== undefined);
  return (
    <div class="code">
      <div class="code-head">
        <h3>Failed attempts</h3>
      </div>
      <ol class="attempts" aria-label="Failed attempts">
        {history.map((each, index) => (
          <li key={index}>
            <strong>Attempt {each.attempt}</strong>{' '}
            <span class="muted">
              <Time at={each.at} />
            </span>
            <p>{visible(each.error)}</p>
            {each.stack !== undefined && (
              <details open={each === lastWithStack}>
                <summary>Stack</summary>
                <pre tabIndex={0} role="group" aria-label={`Stack of attempt ${each.attempt}`}>
                  {visible(each.stack)}
                </pre>
              </details>
            )}
          </li>
        ))}
      </ol>
    </div>
  );
}
