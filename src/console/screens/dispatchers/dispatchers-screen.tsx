import type { VNode } from 'preact';
import { useLive } from '../../state/live.js';
import { setQuery, useRoute } from '../../state/route.js';
import { Button } from '../../ui/button.js';
import { Card } from '../../ui/card.js';
import { Empty } from '../../ui/empty.js';
import { Field } from '../../ui/fields.js';
import { dialog } from '../../ui/modal.js';
import { Screen } from '../../ui/screen.js';
import { DispatchersTable } from './dispatchers-table.js';
import { EditDialog } from './edit-dialog.js';

export function DispatchersScreen(): VNode {
  const { search = '' } = useRoute().query;
  // By name, because rows that are sorted by lag move under the pointer.
  const dispatchers = useLive()
    .overview.dispatchers.filter(({ name }) => name.toLowerCase().includes(search.toLowerCase()))
    .sort((a, b) => a.name.localeCompare(b.name));
  const add = (
    <Button icon="plus" tone="primary" scope="admin" onClick={() => dialog.set(<EditDialog />)}>
      Add dispatcher
    </Button>
  );
  return (
    <Screen title="Dispatchers" summary="Each dispatcher pushes messages to one consumer, in order." actions={add}>
      <Card>
        <div class="toolbar">
          <Field label="Filter by name" value={search} onChange={(value) => setQuery({ search: value })} />
        </div>
        {dispatchers.length === 0 && search !== '' ? (
          <Empty icon="search" title="No dispatcher matches">
            No dispatcher's name contains “{search}”.
          </Empty>
        ) : (
          <DispatchersTable dispatchers={dispatchers} />
        )}
      </Card>
    </Screen>
  );
}
