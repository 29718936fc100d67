import type { VNode } from 'preact';
import { useRoute } from '../../state/route.js';
import { Card } from '../../ui/card.js';
import { Screen } from '../../ui/screen.js';
import { MessageFilter } from './message-filter.js';
import { MessageList } from './message-list.js';
import { MessagePanel } from './message-panel.js';
import { PublishButton } from './publish-button.js';
import { TopicChoice } from './topic-choice.js';

export function MessagesScreen(): VNode {
  const { topic, by, value, open } = useRoute().query;
  return (
    <Screen
      title="Messages"
      summary="Browse, search and follow the messages of a topic."
      actions={<PublishButton topic={topic} />}
    >
      <Card>
        <MessageFilter key={`${topic}/${by}/${value}`} />
        {topic === undefined ? <TopicChoice /> : <MessageList topic={topic} />}
      </Card>
      {topic !== undefined && open !== undefined && <MessagePanel topic={topic} offset={open} />}
    </Screen>
  );
}
