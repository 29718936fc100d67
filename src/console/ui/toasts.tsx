import type { VNode } from 'preact';
import { visible } from '../format/visible.js';
import { Store, useStore } from '../state/store.js';
import { Icon } from './icon.js';

const SHOWN_MS = { ok: 6000, warning: 6000, error: 12_000 };
const MAX_SHOWN = 3;

interface Toast {
  readonly text: string;
  readonly kind: keyof typeof SHOWN_MS;
  readonly link: { readonly href: string; readonly text: string } | undefined;
}

const toasts = new Store<readonly Toast[]>([]);

/** Reports the result of an action. */
export function toast(text: string, kind: Toast['kind'] = 'ok', link?: Toast['link']): void {
  const added = { text, kind, link };
  toasts.set([...toasts.value.filter((shown) => shown.text !== text), added].slice(-MAX_SHOWN));
  setTimeout(() => toasts.set(toasts.value.filter((shown) => shown !== added)), SHOWN_MS[kind]);
}

export function Toasts(): VNode {
  return (
    <div class="toasts" role="status" aria-atomic="false">
      {useStore(toasts).map(({ text, kind, link }) => (
        <p key={text} class={`toast ${kind}`}>
          <Icon name={kind} />
          <span>
            {visible(text)} {link && <a href={link.href}>{link.text}</a>}
          </span>
        </p>
      ))}
    </div>
  );
}
