import type { ComponentChildren, VNode } from 'preact';
import { useId, useLayoutEffect, useRef } from 'preact/hooks';
import { Store } from '../state/store.js';
import { Button } from './button.js';

/** The open form, which the shell renders. It outlives the row or button that opened it. */
export const dialog = new Store<VNode | undefined>(undefined);

interface ModalProps {
  readonly title: string;
  /** A `panel` is attached to the side of the window. */
  readonly kind: 'form' | 'panel' | 'panel wide';
  readonly onClose: () => void;
  readonly children: ComponentChildren;
}

/** The browser's own dialog, which traps the focus, closes on Escape and returns the focus afterwards. */
export function Modal({ title, kind, onClose, children }: ModalProps): VNode {
  const element = useRef<HTMLDialogElement>(null);
  const titleId = useId();
  useLayoutEffect(() => {
    const opened = element.current as HTMLDialogElement;
    opened.showModal();
    if (kind === 'form') opened.querySelector<HTMLElement>('input, select, textarea')?.focus();
    return () => opened.close();
  }, []);
  const cancel = (event: Event): void => {
    event.preventDefault();
    onClose();
  };
  // A form ignores a click on the backdrop, which would lose what was typed.
  const press = ({ target }: Event): void => {
    if (kind !== 'form' && target === element.current) onClose();
  };
  return (
    <dialog ref={element} class={kind} aria-labelledby={titleId} onCancel={cancel} onMouseDown={press}>
      <div class="dialog-head">
        <h2 id={titleId}>{title}</h2>
        <Button icon="close" label="Close" tone="quiet" onClick={onClose} />
      </div>
      {children}
    </dialog>
  );
}
