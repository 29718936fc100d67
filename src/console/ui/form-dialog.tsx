import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { ApiError, asError } from '../api/client.js';
import { Button } from './button.js';
import { InvalidField } from './fields.js';
import { dialog, Modal } from './modal.js';
import { Notice } from './notice.js';

interface FormDialogProps {
  readonly title: string;
  /** The text of the button. For a destructive action it states the count. */
  readonly submit: string;
  readonly isDestructive?: boolean;
  readonly isReady?: boolean;
  /** The dialog closes if this resolves, and shows the error otherwise. */
  readonly onSubmit: () => Promise<unknown>;
  readonly children: ComponentChildren;
}

export function FormDialog({
  title,
  submit,
  isDestructive,
  isReady = true,
  onSubmit,
  children,
}: FormDialogProps): VNode {
  const [error, setError] = useState<Error>();
  const [isBusy, setBusy] = useState(false);
  const [self] = useState(dialog.value);
  // A slow action must not close a dialog that was opened after this one.
  const close = (): void => dialog.set(dialog.value === self ? undefined : dialog.value);

  const run = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (isBusy || !isReady) return;
    setBusy(true);
    setError(undefined);
    await onSubmit().then(close, (thrown: unknown) => setError(asError(thrown)));
    setBusy(false);
  };

  return (
    <Modal title={title} kind="form" onClose={close}>
      <form onSubmit={run}>
        <div class="dialog-body">
          <InvalidField.Provider value={error instanceof ApiError ? error.field : undefined}>
            {children}
          </InvalidField.Provider>
        </div>
        {error && <Notice kind="error">{error.message}</Notice>}
        <div class="dialog-foot">
          <Button onClick={close}>Cancel</Button>
          <Button isSubmit tone={isDestructive ? 'destructive' : 'primary'} isDisabled={isBusy || !isReady}>
            {submit}
          </Button>
        </div>
      </form>
    </Modal>
  );
}
