import type { VNode } from 'preact';
import { links } from '../../state/route.js';
import { hasOnlyQueues } from '../../state/session.js';
import { Button } from '../../ui/button.js';
import { Card } from '../../ui/card.js';
import { dialog } from '../../ui/modal.js';
import { Screen } from '../../ui/screen.js';
import { Tabs } from '../../ui/tabs.js';
import { Schedulers } from '../queues/schedulers.js';
import { DelayedMessages } from './delayed-messages.js';
import { ScheduleDialog } from './schedule-dialog.js';
import { Schedules } from './schedules.js';

export function ScheduledScreen({ tab }: { readonly tab: string | undefined }): VNode {
  const showsJobs = tab === 'jobs' || hasOnlyQueues();
  const showsSchedules = tab === 'schedules' && !showsJobs;
  const showsDelayed = !showsJobs && !showsSchedules;
  const tabs = [
    { title: 'Delayed messages', href: links.delayed(), isCurrent: showsDelayed },
    { title: 'Schedules', href: links.schedules, isCurrent: showsSchedules },
    { title: 'Job schedulers', href: links.jobSchedulers, isCurrent: showsJobs },
  ];
  const add = (
    <Button icon="plus" tone="primary" scope="admin" onClick={() => dialog.set(<ScheduleDialog />)}>
      Add schedule
    </Button>
  );
  return (
    <Screen
      title="Scheduled"
      summary="Messages that wait for their time, cron schedules and job schedulers."
      actions={showsSchedules && add}
    >
      {!hasOnlyQueues() && <Tabs label="Scheduled" tabs={tabs} />}
      {showsDelayed && <DelayedMessages />}
      {showsSchedules && <Schedules />}
      {showsJobs && (
        <Card>
          <Schedulers />
        </Card>
      )}
    </Screen>
  );
}
