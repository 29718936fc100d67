import type { VNode } from 'preact';
import type {
  DeadLetterView,
  DispatcherDetail,
  MessageView,
  Page,
  TopicDetail,
  TopicPosition,
} from '../../../admin-api/index.js';
import { get, path } from '../../api/client.js';
import { ONCE, useGet, useLoad } from '../../api/use-load.js';
import { plural } from '../../format/numbers.js';
import { links } from '../../state/route.js';
import { terms } from '../../state/terms.js';
import { Badge } from '../../ui/badge.js';
import { Facts } from '../../ui/facts.js';
import { WhenLoaded } from '../../ui/when-loaded.js';

interface StateProps {
  readonly topic: string;
  readonly message: MessageView;
}

/** What each dispatcher of the topic has done with one message. */
export function DeliveryStates({ topic, message }: StateProps): VNode {
  const stateOf = (position: TopicPosition): VNode =>
    message.offset < position.nextOffset ? (
      <Finished topic={topic} message={message} dispatcher={position.dispatcher} />
    ) : position.isDefined ? (
      <Unfinished topic={topic} message={message} position={position} />
    ) : (
      <Badge tone="neutral">{terms().title} removed</Badge>
    );
  return (
    <WhenLoaded loaded={useGet<TopicDetail>(path`topics/${topic}`)}>
      {({ positions }) =>
        positions.length === 0 ? (
          <p class="muted">No {terms().noun} reads this topic.</p>
        ) : (
          <Facts items={positions.map((position) => [position.dispatcher, stateOf(position)])} />
        )
      }
    </WhenLoaded>
  );
}

function Unfinished({ topic, message, position }: StateProps & { readonly position: TopicPosition }): VNode {
  const dispatcher = useGet<DispatcherDetail>(path`dispatchers/${position.dispatcher}`).data;
  const ahead = message.offset - position.nextOffset;
  if (dispatcher === undefined) return <Badge tone="neutral">Not finished</Badge>;
  const stuck = dispatcher.topics.items
    .find((item) => item.topic === topic)
    ?.stuck.find(({ offset }) => offset === message.offset);
  const isRetrying = stuck !== undefined && stuck.runningSince === undefined;
  const state = stuck === undefined ? 'Waiting' : isRetrying ? 'Retrying' : 'Still running';
  return (
    <>
      <Badge tone={isRetrying ? 'danger' : 'warning'}>{dispatcher.paused ? 'Paused' : state}</Badge>{' '}
      <a href={links.dispatcher(dispatcher.name)}>
        {ahead === 0 ? 'next in line' : `behind ${plural(ahead, 'message')}`}
      </a>
    </>
  );
}

/** A checkpoint does not say how a message ended, so this looks for its dead letter among the first ones after it. */
function Finished({ topic, message, dispatcher }: StateProps & { readonly dispatcher: string }): VNode {
  const { data } = useLoad(
    `${dispatcher}/${topic}/${message.offset}`,
    (signal) =>
      get<Page<DeadLetterView>>(
        path`dispatchers/${dispatcher}/dead-letters`,
        { topic, since: message.timestamp },
        signal,
      ),
    ONCE,
  );
  const found = data?.items.findLast(({ letter }) => letter?.offset === message.offset);
  if (found === undefined) {
    return (
      <>
        <Badge tone="good">Finished</Badge> <span class="muted">the checkpoint is past it</span>
      </>
    );
  }
  const link = links.deadLetters(dispatcher, { state: found.state, topic, since: found.timestamp, open: found.offset });
  return (
    <>
      <Badge tone={found.state === 'open' ? 'danger' : 'neutral'}>Dead letter</Badge> <a href={link}>{found.state}</a>
    </>
  );
}
