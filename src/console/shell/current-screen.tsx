import type { VNode } from 'preact';
import { ActivityScreen } from '../screens/activity/activity-screen.js';
import { DeadLetterGroupsScreen } from '../screens/dead-letters/groups-screen.js';
import { DeadLettersScreen } from '../screens/dead-letters/letters-screen.js';
import { DispatcherScreen } from '../screens/dispatchers/dispatcher-screen.js';
import { DispatchersScreen } from '../screens/dispatchers/dispatchers-screen.js';
import { MessagesScreen } from '../screens/messages/messages-screen.js';
import { OverviewScreen } from '../screens/overview/overview-screen.js';
import { JobScreen } from '../screens/queues/job-screen.js';
import { QueueScreen } from '../screens/queues/queue-screen.js';
import { QueuesScreen } from '../screens/queues/queues-screen.js';
import { ScheduledScreen } from '../screens/scheduled/scheduled-screen.js';
import { SearchScreen } from '../screens/search/search-screen.js';
import { TopicScreen } from '../screens/topics/topic-screen.js';
import { TopicsScreen } from '../screens/topics/topics-screen.js';
import { links, useRoute } from '../state/route.js';
import { LinkButton } from '../ui/button.js';
import { Card } from '../ui/card.js';
import { Empty } from '../ui/empty.js';
import { Screen } from '../ui/screen.js';
import { hasScreen } from './sections.js';

export function CurrentScreen(): VNode {
  const { screen, name, query } = useRoute();
  switch (hasScreen(screen) ? screen : undefined) {
    case '':
      return <OverviewScreen />;
    case 'topics':
      return name === undefined ? <TopicsScreen /> : <TopicScreen topic={name} />;
    case 'messages':
      return <MessagesScreen />;
    case 'dispatchers':
      return name === undefined ? <DispatchersScreen /> : <DispatcherScreen name={name} />;
    case 'dead-letters':
      return name === undefined ? <DeadLetterGroupsScreen /> : <DeadLettersScreen dispatcher={name} />;
    case 'scheduled':
      return <ScheduledScreen tab={name} />;
    case 'queues': {
      const { queue, job } = query;
      if (!queue) return <QueuesScreen />;
      return job ? <JobScreen queue={queue} id={job} /> : <QueueScreen name={queue} tab={name} />;
    }
    case 'search':
      return <SearchScreen />;
    case 'activity':
      return <ActivityScreen showsAudit={name === 'audit'} />;
    default:
      return (
        <Screen title="Page not found">
          <Card>
            <Empty
              icon="search"
              title="The console has no such page"
              action={<LinkButton href={links.overview}>Go to the overview</LinkButton>}
            >
              Check the address, or use the search box.
            </Empty>
          </Card>
        </Screen>
      );
  }
}
