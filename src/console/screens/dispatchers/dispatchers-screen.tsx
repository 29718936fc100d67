import type { VNode } from 'preact';
import { useLive } from '../../state/live.js';
import { useRoute } from '../../state/route.js';
import { terms } from '../../state/terms.js';
import { Button } from '../../ui/button.js';
import { Card } from '../../ui/card.js';
import { dialog } from '../../ui/modal.js';
import { NameFilter, NoNameMatches } from '../../ui/name-filter.js';
import { Screen } from '../../ui/screen.js';
import { DispatchersTable } from './dispatchers-table.js';
import { EditDialog } from './edit-dialog.js';

export function DispatchersScreen(): VNode {
  const { search = '' } = useRoute().query;
  const { isOfListeners, noun, pluralTitle, summary } = terms();
  // By name, because rows that are sorted by lag move under the pointer.
  const dispatchers = useLive()
    .overview.dispatchers.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()))
    .sort((a, b) => a.name.localeCompare(b.name));
  const add = (
    <Button icon="plus" tone="primary" scope="admin" onClick={() => dialog.set(<EditDialog />)}>
      {isOfListeners ? 'Add webhook' : 'Add dispatcher'}
    </Button>
  );
  return (
    <Screen title={pluralTitle} summary={summary} actions={add}>
      <Card>
        <NameFilter />
        {dispatchers.length === 0 && search !== '' ? (
          <NoNameMatches noun={noun} />
        ) : (
          <DispatchersTable dispatchers={dispatchers} />
        )}
      </Card>
    </Screen>
  );
}
