import type { VNode } from 'preact';
import type { DeadLetterView } from '../../../admin-api/index.js';
import { links, setQuery } from '../../state/route.js';
import { Code } from '../../ui/code.js';
import { Facts } from '../../ui/facts.js';
import { Modal } from '../../ui/modal.js';
import { Notice } from '../../ui/notice.js';
import { Time } from '../../ui/time.js';
import { ConsumerResponse } from '../dispatchers/consumer-response.js';
import { Attempts } from './attempts.js';
import { ResolveButtons } from './resolve-buttons.js';

export function LetterPanel({
  dispatcher,
  view,
}: {
  readonly dispatcher: string;
  readonly view: DeadLetterView;
}): VNode {
  const { offset, state, timestamp, letter } = view;
  const close = (): void => setQuery({ open: undefined });
  return (
    <Modal title={`Dead letter ${offset} of ${dispatcher}`} kind="panel wide" onClose={close}>
      <div class="dialog-body">
        {letter === null ? (
          <Notice kind="warning">This entry is corrupt or is not a dead letter, so it can only be discarded.</Notice>
        ) : (
          <>
            <Facts
              items={[
                ['Reason', letter.reason],
                [
                  'Original',
                  <a href={links.message(letter.topic, letter.offset)}>{`${letter.topic}@${letter.offset}`}</a>,
                ],
                ['Id', letter.id],
                ['Key', letter.key],
                ['Attempts', letter.attempts],
                ['Failed', <Time at={timestamp} />],
                ['State', state],
                ['Failed redrive of', letter.redriveOf === undefined ? undefined : `dead letter ${letter.redriveOf}`],
              ]}
            />
            <div class="columns">
              <Code title="Message" text={letter.message} />
              <ConsumerResponse answer={letter.answer} />
            </div>
            {letter.history?.[0] && <Attempts history={letter.history} />}
          </>
        )}
      </div>
      {state === 'open' && (
        <div class="dialog-foot">
          <ResolveButtons dispatcher={dispatcher} selection={{ offsets: [offset] }} onStarted={close} />
        </div>
      )}
    </Modal>
  );
}
