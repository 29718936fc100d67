import type { VNode } from 'preact';
import type { JobView, Page } from '../../../admin-api/index.js';
import { path, send } from '../../api/client.js';
import { useGet } from '../../api/use-load.js';
import { count, plural } from '../../format/numbers.js';
import { visible } from '../../format/visible.js';
import { links, useRoute } from '../../state/route.js';
import { Badge, type Tone } from '../../ui/badge.js';
import { Button } from '../../ui/button.js';
import { Empty } from '../../ui/empty.js';
import { FormDialog } from '../../ui/form-dialog.js';
import { Meter } from '../../ui/meter.js';
import { dialog } from '../../ui/modal.js';
import { PagedTable } from '../../ui/paged-table.js';
import { PAGE_SIZE } from '../../ui/pager.js';
import type { Column } from '../../ui/table.js';
import { Time } from '../../ui/time.js';
import { toast } from '../../ui/toasts.js';

const KINDS: Record<JobView['kind'], string> = { redrive: 'Redrive', discard: 'Discard', replay: 'Replay' };

function statusOf({ state, problem, failed }: JobView): readonly [Tone, string] {
  if (state === 'cancelled') return ['neutral', 'Cancelled'];
  if (state === 'done') return [failed > 0 ? 'warning' : 'good', 'Done'];
  return problem === undefined ? ['accent', 'Running'] : ['warning', 'Waiting'];
}

const COLUMNS: readonly Column<JobView>[] = [
  {
    title: 'Job',
    cell: ({ id, kind, dispatcher, topic }) => (
      <>
        <strong title={id}>{KINDS[kind]}</strong>
        <div>
          <a href={kind === 'replay' ? links.dispatcher(dispatcher) : links.deadLetters(dispatcher)}>{dispatcher}</a>
          {kind === 'replay' && <span class="muted"> from {topic}</span>}
        </div>
      </>
    ),
  },
  {
    title: 'Status',
    kind: 'narrow',
    cell: (job) => <Badge tone={statusOf(job)[0]}>{statusOf(job)[1]}</Badge>,
  },
  {
    title: 'Progress',
    cell: (job) => (
      <div class="progress">
        <Meter
          label={`${KINDS[job.kind]} for ${job.dispatcher}`}
          done={job.delivered + job.failed}
          total={job.total}
          tone={statusOf(job)[0]}
        />
        <span class="hint">
          {count(job.delivered)} of {count(job.total)} {job.kind === 'discard' ? 'discarded' : 'delivered'}
          {job.failed > 0 && `, ${count(job.failed)} failed`}
          {job.problem !== undefined && ` · ${visible(job.problem)}`}
        </span>
      </div>
    ),
  },
  { title: 'Started', kind: 'number', isOptional: true, cell: ({ createdAt }) => <Time at={createdAt} isRelative /> },
  {
    title: 'Actions',
    kind: 'actions',
    cell: (job) =>
      job.state === 'running' && (
        <Button isSmall scope="operate" onClick={() => dialog.set(<CancelDialog job={job} />)}>
          Cancel
        </Button>
      ),
  },
];

export function Jobs(): VNode {
  const loaded = useGet<Page<JobView>>('jobs', { cursor: useRoute().query['cursor'], limit: PAGE_SIZE }, 1000);
  const empty = (
    <Empty icon="activity" title="No jobs yet">
      When you redrive or discard dead letters, or replay a topic, its progress appears here.
    </Empty>
  );
  return <PagedTable loaded={loaded} isStacked label="Jobs" columns={COLUMNS} keyOf={({ id }) => id} empty={empty} />;
}

function CancelDialog({ job }: { readonly job: JobView }): VNode {
  const { id, kind, total, delivered, failed } = useGet<JobView>(path`jobs/${job.id}`).data ?? job;
  const cancel = async (): Promise<void> => {
    const { state } = await send<JobView>('DELETE', path`jobs/${id}`);
    toast(state === 'cancelled' ? `Cancelled the ${kind}.` : `The ${kind} had already finished.`);
  };
  return (
    <FormDialog title={`Cancel this ${kind}?`} submit={`Stop the ${kind}`} isDestructive onSubmit={cancel}>
      <p>
        The job leaves{' '}
        <strong>{plural(total - delivered - failed, kind === 'replay' ? 'message' : 'dead letter')}</strong>{' '}
        {kind === 'replay' ? 'unsent' : 'open'}. What it has already done is not undone.
      </p>
    </FormDialog>
  );
}
