import type { VNode } from 'preact';
import { Button } from '../../ui/button.js';
import { Empty } from '../../ui/empty.js';
import { dialog } from '../../ui/modal.js';
import { PublishDialog } from './publish-dialog.js';

export function PublishButton({ topic = '' }: { readonly topic?: string | undefined }): VNode {
  const unavailable = topic.startsWith('dlq.') ? 'Only the broker writes to a dead-letter topic.' : undefined;
  return (
    <Button
      icon="plus"
      tone="primary"
      scope="publish"
      unavailable={unavailable}
      onClick={() => dialog.set(<PublishDialog topic={topic} />)}
    >
      Publish
    </Button>
  );
}

export function NoTopics(): VNode {
  const action = (
    <Button scope="publish" onClick={() => dialog.set(<PublishDialog topic="" />)}>
      Publish a test message
    </Button>
  );
  return (
    <Empty icon="topics" title="No topics yet" action={action}>
      The first message of a topic creates it. Producers send messages to <code>POST /messages</code>.
    </Empty>
  );
}
