import type { VNode } from 'preact';
import type { DeliveryCounters } from '../../../admin-api/index.js';
import { Chart } from '../../charts/chart.js';
import { ratesOf, type Values } from '../../charts/series.js';
import { count, rate } from '../../format/numbers.js';
import { useLive } from '../../state/live.js';

export function DispatcherCharts({ name }: { readonly name: string }): VNode {
  const { samples } = useLive();
  const lags = samples.map(({ dispatchers }) => dispatchers.get(name)?.lag ?? null);
  const rates = (totalOf: (counters: DeliveryCounters) => number): Values =>
    ratesOf(samples, ({ dispatchers }) => {
      const counters = dispatchers.get(name);
      return counters && totalOf(counters);
    });
  return (
    <div class="columns">
      <Chart title="Lag" format={count} series={[{ label: 'Messages', color: 'warning', values: lags }]} />
      <Chart
        title="Outcomes"
        format={rate}
        series={[
          { label: 'Delivered', color: 'good', values: rates(({ delivered }) => delivered) },
          { label: 'Failed', color: 'warning', values: rates(({ nacked, improper }) => nacked + improper) },
          { label: 'Dead', color: 'danger', values: rates(({ deadLettered }) => deadLettered) },
        ]}
      />
    </div>
  );
}
