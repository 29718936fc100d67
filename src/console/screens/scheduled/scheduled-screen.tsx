import type { VNode } from 'preact';
import { links } from '../../state/route.js';
import { Button } from '../../ui/button.js';
import { dialog } from '../../ui/modal.js';
import { Screen } from '../../ui/screen.js';
import { Tabs } from '../../ui/tabs.js';
import { DelayedMessages } from './delayed-messages.js';
import { ScheduleDialog } from './schedule-dialog.js';
import { Schedules } from './schedules.js';

export function ScheduledScreen({ showsSchedules }: { readonly showsSchedules: boolean }): VNode {
  const tabs = [
    { title: 'Delayed messages', href: links.delayed(), isCurrent: !showsSchedules },
    { title: 'Schedules', href: links.schedules, isCurrent: showsSchedules },
  ];
  const add = (
    <Button icon="plus" tone="primary" scope="admin" onClick={() => dialog.set(<ScheduleDialog />)}>
      Add schedule
    </Button>
  );
  return (
    <Screen
      title="Scheduled"
      summary="Messages that wait for their time, and cron schedules."
      actions={showsSchedules && add}
    >
      <Tabs label="Scheduled" tabs={tabs} />
      {showsSchedules ? <Schedules /> : <DelayedMessages />}
    </Screen>
  );
}
