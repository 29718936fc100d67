import type { VNode } from 'preact';

const LOGO = new URL('../icon.svg', import.meta.url).href;

export function Brand(): VNode {
  return (
    <span class="brand">
      <img src={LOGO} alt="" width={26} height={26} />
      <span>mmmq</span>
    </span>
  );
}
