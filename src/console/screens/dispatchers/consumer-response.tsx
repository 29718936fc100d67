import type { VNode } from 'preact';
import type { ConsumerAnswer } from '../../../admin-api/index.js';
import { Code } from '../../ui/code.js';

export function ConsumerResponse({ answer }: { readonly answer: ConsumerAnswer | undefined }): VNode {
  if (answer?.isLocal === true) return <Code title="Listener's result" text={answer.body} />;
  if (answer !== undefined) return <Code title={`Consumer's response: HTTP ${answer.status}`} text={answer.body} />;
  return (
    <div class="code">
      <div class="code-head">
        <h3>Consumer's response</h3>
      </div>
      <p class="card-body muted">The consumer sent no response.</p>
    </div>
  );
}
