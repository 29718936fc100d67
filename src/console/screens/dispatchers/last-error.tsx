import type { VNode } from 'preact';
import type { DispatcherDetail } from '../../../admin-api/index.js';
import { count } from '../../format/numbers.js';
import { links } from '../../state/route.js';
import { Card } from '../../ui/card.js';
import { Facts } from '../../ui/facts.js';
import { Icon } from '../../ui/icon.js';
import { Time } from '../../ui/time.js';
import { ConsumerResponse } from './consumer-response.js';
import { NextTry, RetryButton } from './stuck-actions.js';

export function LastError({ dispatcher }: { readonly dispatcher: DispatcherDetail }): VNode | null {
  const { lastProblem, topics, paused } = dispatcher;
  if (lastProblem === undefined) return null;
  const { topic, reason, atMs, answer } = lastProblem;
  const stuck = topics.items.find((subscription) => subscription.topic === topic)?.stuck[0];
  const title = (
    <>
      <Icon name="error" />
      Last error
    </>
  );
  return (
    <Card title={title} tone="danger" actions={<RetryButton dispatcher={dispatcher} />}>
      <div class="card-body columns">
        <Facts
          items={[
            ['Reason', reason],
            ['Message', stuck ? <a href={links.message(topic, stuck.offset)}>{`${topic}@${stuck.offset}`}</a> : topic],
            ['Attempts', stuck && count(stuck.attempts)],
            ['Last try', <Time at={atMs} isRelative />],
            ['Next try', stuck && <NextTry stuck={stuck} isPaused={paused} />],
          ]}
        />
        <ConsumerResponse answer={answer} />
      </div>
    </Card>
  );
}
