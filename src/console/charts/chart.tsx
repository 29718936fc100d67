import type { VNode } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import uPlot from 'uplot';
import { count } from '../format/numbers.js';
import { clockTime } from '../format/time.js';
import { useStore } from '../state/store.js';
import { theme } from '../state/theme.js';
import { Card } from '../ui/card.js';
import { HEIGHT, plotOptions, type SeriesColor } from './plot-options.js';
import type { Values } from './series.js';

interface ChartProps {
  readonly title: string;
  readonly samples: readonly { readonly at: number }[];
  /** Each has one value per sample. */
  readonly series: readonly { readonly label: string; readonly color: SeriesColor; readonly values: Values }[];
  readonly format: (value: number) => string;
}

/** A live chart. Its legend states the latest values, or those under the pointer. */
export function Chart({ title, samples, series, format }: ChartProps): VNode {
  const box = useRef<HTMLDivElement>(null);
  const [plot, setPlot] = useState<uPlot>();
  const [hovered, setHovered] = useState<number>();

  useEffect(() => {
    const element = box.current as HTMLDivElement;
    const colors = series.map(({ color }) => color);
    const created = new uPlot(plotOptions(element.clientWidth, colors, setHovered), undefined, element);
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    setPlot(created);
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [useStore(theme)]);

  useEffect(() => {
    plot?.setData([samples.map(({ at }) => at / 1000), ...series.map(({ values }) => values)]);
  }, [plot, samples]);

  const hoveredAt = hovered === undefined ? undefined : samples[hovered]?.at;
  const legend = (
    <ul class="legend">
      {hoveredAt !== undefined && <li>{clockTime(hoveredAt)}</li>}
      {series.map(({ label, color, values }) => {
        const value = values.at(hovered ?? -1) ?? undefined;
        return (
          <li key={label}>
            <span class={`swatch ${color}`} />
            {label} <strong>{value === undefined ? '–' : format(value)}</strong>
          </li>
        );
      })}
    </ul>
  );
  return (
    <Card title={title} actions={legend}>
      <div class="chart">
        <div ref={box} role="img" aria-label={`Chart: ${title}`} />
        {samples.length < 3 && <p class="chart-note">Collecting data…</p>}
      </div>
    </Card>
  );
}

export function LagChart({ samples }: { readonly samples: readonly { at: number; lag: number }[] }): VNode {
  const series = [{ label: 'Messages', color: 'warning', values: samples.map(({ lag }) => lag) }] as const;
  return <Chart title="Lag" samples={samples} format={count} series={series} />;
}
