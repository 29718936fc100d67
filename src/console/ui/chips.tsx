import type { VNode } from 'preact';

/** Short machine-readable values, such as patterns. */
export function Chips({ values }: { readonly values: readonly string[] }): VNode {
  return (
    <span class="chips">
      {values.map((value) => (
        <code key={value}>{value}</code>
      ))}
    </span>
  );
}
