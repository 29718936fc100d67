import type { VNode } from 'preact';
import type { DeadLetterSummary, DeadLetterView, Page } from '../../../admin-api/index.js';
import { path } from '../../api/client.js';
import { useGet } from '../../api/use-load.js';
import { count } from '../../format/numbers.js';
import { visible } from '../../format/visible.js';
import { links, setQuery, useRoute } from '../../state/route.js';
import { Badge } from '../../ui/badge.js';
import { LinkButton } from '../../ui/button.js';
import { Card } from '../../ui/card.js';
import { Field, useFields } from '../../ui/fields.js';
import { PAGE_SIZE, Pager } from '../../ui/pager.js';
import { Screen } from '../../ui/screen.js';
import { WhenLoaded } from '../../ui/when-loaded.js';
import { LetterPanel } from './letter-panel.js';
import { LettersTable } from './letters-table.js';
import { ResolveButtons } from './resolve-buttons.js';

const STATES = [
  ['open', 'Open'],
  ['redriven', 'Redriven'],
  ['discarded', 'Discarded'],
] as const;

export function DeadLettersScreen({ dispatcher }: { readonly dispatcher: string }): VNode {
  const { state = 'open', reason, topic, cursor, open } = useRoute().query;
  const summary = useGet<DeadLetterSummary>(path`dispatchers/${dispatcher}/dead-letters/summary`).data;
  const loaded = useGet<Page<DeadLetterView>>(path`dispatchers/${dispatcher}/dead-letters`, {
    state,
    reason,
    topic,
    cursor,
    limit: PAGE_SIZE,
  });
  const isFiltered = Boolean(reason || topic);
  const selection = isFiltered
    ? { filter: { reason: reason || undefined, topic: topic || undefined } }
    : { all: true as const };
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
        <Filter key={topic} reasons={summary?.reasons ?? []} />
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

function Filter({ reasons }: { readonly reasons: DeadLetterSummary['reasons'] }): VNode {
  const { state = 'open', reason = '', topic = '' } = useRoute().query;
  const [form, bind] = useFields({ topic });
  const change = (name: string) => (value: string) => setQuery({ [name]: value, cursor: undefined });
  const options = new Map([['', 'Any reason']]);
  if (reason !== '') options.set(reason, visible(reason));
  for (const group of reasons)
    if (group.reason !== '') options.set(group.reason, `${visible(group.reason)} (${count(group.count)} open)`);
  const submit = (event: Event): void => {
    event.preventDefault();
    change('topic')(form.topic.trim());
  };
  return (
    <form class="toolbar" onSubmit={submit}>
      <Field label="State" options={STATES} value={state} onChange={change('state')} />
      <Field label="Reason" options={[...options]} value={reason} onChange={change('reason')} />
      <Field label="Topic" placeholder="Any topic" {...bind('topic')} />
      <button type="submit" class="button">
        Filter
      </button>
    </form>
  );
}
