import type { VNode } from 'preact';
import { inputTime } from '../../format/time.js';
import { go, links, useRoute } from '../../state/route.js';
import { revision } from '../../api/client.js';
import { Button } from '../../ui/button.js';
import { Field, useFields } from '../../ui/fields.js';
import { useTopicNames } from './use-topic-names.js';

const WAYS = [
  ['', 'Latest'],
  ['offset', 'From offset'],
  ['time', 'From time'],
  ['id', 'By id'],
  ['key', 'By key'],
  ['content', 'By content'],
] as const;

const VALUE_FIELDS: Record<string, { label: string; type: 'number' | 'datetime-local' | 'text' } | undefined> = {
  offset: { label: 'Offset', type: 'number' },
  time: { label: 'Local time', type: 'datetime-local' },
  id: { label: 'Id', type: 'text' },
  key: { label: 'Key', type: 'text' },
  content: { label: 'Text', type: 'text' },
};

/** The address holds a time as epoch milliseconds, so that a link means the same in every time zone. */
export function MessageFilter(): VNode {
  const { topic = '', by = '', value = '', live } = useRoute().query;
  const [form, bind] = useFields({
    topic,
    by,
    value: by === 'time' ? inputTime(Number(value)) : value,
  });
  const valueField = VALUE_FIELDS[form.by];
  const submit = (event: Event): void => {
    event.preventDefault();
    const wanted = form.by === 'time' ? new Date(form.value).getTime() : form.value;
    go(links.messages(form.topic.trim(), valueField && { by: form.by, value: wanted }));
    revision.set(revision.value + 1);
  };
  const changeWay = (way: string): void => {
    bind('by').onChange(way);
    bind('value').onChange('');
  };
  return (
    <form class="toolbar" onSubmit={submit}>
      <Field
        label="Topic"
        isRequired
        isCode
        suggestions={useTopicNames(form.topic === topic ? '' : form.topic)}
        {...bind('topic')}
      />
      <Field label="Find" options={WAYS} value={form.by} onChange={changeWay} />
      {valueField && <Field {...valueField} isRequired {...bind('value')} />}
      <Button isSubmit icon="search">
        Show
      </Button>
      <span class="spacer" />
      {topic !== '' && (
        <Button
          icon={live ? 'pause' : 'play'}
          onClick={() => go(links.messages(topic, { live: live ? undefined : 1 }))}
        >
          {live ? 'Stop live tail' : 'Live tail'}
        </Button>
      )}
    </form>
  );
}
