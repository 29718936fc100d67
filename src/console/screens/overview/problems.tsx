import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { OverviewProblem } from '../../../admin-api/index.js';
import { visible } from '../../format/visible.js';
import { links } from '../../state/route.js';
import { Button } from '../../ui/button.js';
import { Card } from '../../ui/card.js';
import { Icon } from '../../ui/icon.js';
import { Notice } from '../../ui/notice.js';

const SHOWN_AT_FIRST = 5;

const TITLES: Record<OverviewProblem['kind'], string> = {
  storage: 'Storage',
  disk: 'Disk space',
  stuck: 'Stuck consumer',
  absent: 'Not running',
  'dead-letters': 'Dead letters',
  paused: 'Paused',
  held: 'Retention held',
  conflict: 'Conflicting definitions',
  schedule: 'Schedule',
  suspects: 'Suspected poison jobs',
};

function linkOf({ kind, topic, dispatcher, queue }: OverviewProblem): string {
  if (queue !== undefined) return links.queue(queue);
  if (kind === 'schedule') return links.schedules;
  if (kind === 'dead-letters') return links.deadLetters(dispatcher);
  if (dispatcher !== undefined && kind !== 'held' && kind !== 'absent') return links.dispatcher(dispatcher);
  return topic === undefined ? links.topics : links.topic(topic);
}

function keyOf({ kind, dispatcher, topic, queue, schedule, message }: OverviewProblem): string {
  return `${kind}/${dispatcher}/${topic}/${queue}/${schedule && message}`;
}

export function Problems({ problems }: { readonly problems: readonly OverviewProblem[] }): VNode {
  const [showsAll, setShowsAll] = useState(false);
  if (problems.length === 0) {
    return (
      <Notice kind="ok">
        <strong>No problems.</strong> No consumer is stuck, and no dead letter is open.
      </Notice>
    );
  }
  const toggle = problems.length > SHOWN_AT_FIRST && (
    <Button isSmall onClick={() => setShowsAll(!showsAll)}>
      {showsAll ? 'Show fewer' : `Show all ${problems.length}`}
    </Button>
  );
  return (
    <Card title="Needs attention" actions={toggle}>
      <ul class="problems">
        {problems.slice(0, showsAll ? undefined : SHOWN_AT_FIRST).map((problem) => (
          <li key={keyOf(problem)}>
            <a class={problem.severity} href={linkOf(problem)}>
              <Icon name={problem.severity} />
              <strong>{TITLES[problem.kind]}</strong>
              <div>
                <span>{visible(problem.message)}</span>
                {problem.advice !== undefined && <span class="advice">{problem.advice}</span>}
              </div>
              <Icon name="right" />
            </a>
          </li>
        ))}
      </ul>
    </Card>
  );
}
