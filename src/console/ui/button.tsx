import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { asError } from '../api/client.js';
import { readOnlyReason, type Scope, useScope } from '../state/session.js';
import { Icon, type IconName } from './icon.js';
import { toast } from './toasts.js';

interface ButtonProps {
  /** If it returns a promise, the button is busy until that settles, and a rejection is shown. */
  readonly onClick?: () => unknown;
  readonly children?: ComponentChildren;
  readonly icon?: IconName;
  /** The accessible name, if the text alone is missing or ambiguous. */
  readonly label?: string;
  readonly tone?: 'primary' | 'danger' | 'destructive' | 'quiet' | undefined;
  readonly isSmall?: boolean;
  readonly isSubmit?: boolean;
  readonly isDisabled?: boolean | undefined;
  readonly scope?: Scope;
  /** Disables the button and says why. */
  readonly unavailable?: string | undefined;
}

/** A disabled button keeps its focus and tooltip, so that a keyboard user can find out why it is disabled. */
export function Button(props: ButtonProps): VNode {
  const { onClick, children, icon, label, tone = '', scope = 'read' } = props;
  const [isBusy, setBusy] = useState(false);
  const isAllowed = useScope(scope) || scope === 'read';
  const isRefused = scope !== 'read' && readOnlyReason() !== undefined;
  const unavailable = isRefused ? `This console only reads, because ${readOnlyReason()}.` : props.unavailable;
  const reason = isAllowed ? unavailable : `Your token lacks the ${scope} scope.`;
  const isDisabled = reason !== undefined || isBusy || props.isDisabled === true;

  const click = async (event: MouseEvent): Promise<void> => {
    // The second half of a double click would hit the next row's Redrive, or Resume after Pause.
    if (event.detail > 1 && scope !== 'read') return;
    if (isDisabled) {
      event.preventDefault();
      // A touch screen shows no tooltip.
      if (reason !== undefined) toast(reason, 'warning');
      return;
    }
    const result = onClick?.();
    if (!(result instanceof Promise)) return;
    setBusy(true);
    await result.catch((thrown: unknown) => toast(asError(thrown).message, 'error'));
    setBusy(false);
  };

  return (
    <button
      type={props.isSubmit ? 'submit' : 'button'}
      class={`button ${tone} ${props.isSmall ? 'small' : ''} ${children === undefined ? 'square' : ''}`}
      aria-label={label}
      aria-disabled={isDisabled}
      title={reason ?? (children === undefined ? label : undefined)}
      onClick={click}
    >
      {icon && <Icon name={icon} />}
      {children}
    </button>
  );
}

export function LinkButton(props: {
  readonly href: string;
  readonly icon?: IconName;
  readonly children: ComponentChildren;
}): VNode {
  return (
    <a class="button" href={props.href}>
      {props.icon && <Icon name={props.icon} />}
      {props.children}
    </a>
  );
}
