import uPlot from 'uplot';
import { short } from '../format/numbers.js';
import { clockTime } from '../format/time.js';

export type SeriesColor = 'accent' | 'good' | 'warning' | 'danger';

export const HEIGHT = 190;
const MIN_SPAN_SECONDS = 30;

/** A canvas cannot use CSS variables, so the options hold the colours of the current theme. */
export function plotOptions(
  width: number,
  colors: readonly SeriesColor[],
  onHover: (index: number | undefined) => void,
): uPlot.Options {
  const style = getComputedStyle(document.body);
  const color = (name: string): string => style.getPropertyValue(`--${name}`).trim();
  const axis = { stroke: color('muted'), font: `11px ${style.fontFamily}`, ticks: { show: false } };
  return {
    width,
    height: HEIGHT,
    padding: [10, 32, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false } },
    hooks: { setCursor: [(plot) => onHover(plot.cursor.idx ?? undefined)] },
    scales: {
      x: { range: ({ data }) => spanOf(data[0] as number[]) },
      y: { range: (_plot, _min, max) => [0, Math.max((max ?? 0) * 1.15, 4)] },
    },
    axes: [
      { ...axis, size: 28, space: 90, grid: { show: false }, values: (_, at) => at.map((s) => clockTime(s * 1000)) },
      { ...axis, size: 44, space: 36, grid: { stroke: color('line'), width: 1 }, values: (_, at) => at.map(short) },
    ],
    series: [
      {},
      ...colors.map((name) => ({
        stroke: color(`chart-${name}`),
        fill: `${color(`chart-${name}`)}14`,
        width: 2,
        points: { show: false },
        paths: (uPlot.paths.spline as () => uPlot.Series.PathBuilder)(),
      })),
    ],
  };
}

/** Ends at the latest sample. uPlot's own range would be years wide while there is only one. */
function spanOf(seconds: readonly number[] = []): [number, number] {
  const end = seconds.at(-1) ?? Date.now() / 1000;
  return [Math.min(seconds[0] ?? end, end - MIN_SPAN_SECONDS), end];
}
