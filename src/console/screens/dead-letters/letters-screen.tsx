import type { VNode } from 'preact';
import type { DeadLetterSummary, DeadLetterView, Page } from '../../../admin-api/index.js';
import { path } from '../../api/client.js';
import { useGet } from '../../api/use-load.js';
import { count } from '../../format/numbers.js';
import { links, useRoute } from '../../state/route.js';
import { Badge } from '../../ui/badge.js';
import { LinkButton } from '../../ui/button.js';
import { Card } from '../../ui/card.js';
import { PAGE_SIZE, Pager } from '../../ui/pager.js';
import { Screen } from '../../ui/screen.js';
import { WhenLoaded } from '../../ui/when-loaded.js';
import { LetterFilter } from './letter-filter.js';
import { LetterPanel } from './letter-panel.js';
import { LettersTable } from './letters-table.js';
import { ResolveButtons } from './resolve-buttons.js';

export function DeadLettersScreen({ dispatcher }: { readonly dispatcher: string }): VNode {
  const { state = 'open', reason, topic, since, cursor, open } = useRoute().query;
  const filter = { reason: reason || undefined, topic: topic || undefined, since: since ? Number(since) : undefined };
  const summary = useGet<DeadLetterSummary>(path`dispatchers/${dispatcher}/dead-letters/summary`).data;
  const loaded = useGet<Page<DeadLetterView>>(path`dispatchers/${dispatcher}/dead-letters`, {
    state,
    ...filter,
    cursor,
    limit: PAGE_SIZE,
  });
  const isFiltered = Boolean(reason || topic || since);
  const selection = isFiltered ? { filter } : { all: true as const };
  const opened = loaded.data?.items.find(({ offset }) => String(offset) === open);
  const actions = (
    <>
      <LinkButton href={links.dispatcher(dispatcher)} icon="dispatchers">
        View dispatcher
      </LinkButton>
      {state === 'open' && Boolean(loaded.data?.items.length) && (
        <ResolveButtons dispatcher={dispatcher} selection={selection} what={isFiltered ? 'all that match' : 'all'} />
      )}
    </>
  );
  const badge = summary && <Badge tone={summary.open > 0 ? 'warning' : 'good'}>{count(summary.open)} open</Badge>;
  return (
    <Screen
      title={dispatcher}
      parent={{ href: links.deadLetters(), title: 'Dead letters' }}
      badge={badge}
      actions={actions}
    >
      <Card>
        <LetterFilter key={`${topic}/${since}`} reasons={summary?.reasons ?? []} />
        <WhenLoaded loaded={loaded}>
          {({ items, next }) => (
            <>
              <LettersTable
                dispatcher={dispatcher}
                letters={items}
                state={state}
                isFiltered={isFiltered || next !== null}
              />
              <Pager next={next} />
            </>
          )}
        </WhenLoaded>
      </Card>
      {opened && <LetterPanel dispatcher={dispatcher} view={opened} />}
    </Screen>
  );
}
