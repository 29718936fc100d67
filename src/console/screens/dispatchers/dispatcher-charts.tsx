import type { VNode } from 'preact';
import { Chart } from '../../charts/chart.js';
import { ratesOf, useSamples } from '../../charts/series.js';
import { count, rate } from '../../format/numbers.js';

export function DispatcherCharts({ name }: { readonly name: string }): VNode {
  const samples = useSamples(name);
  const lags = samples.map(({ lag }) => lag);
  return (
    <div class="columns">
      <Chart
        title="Lag"
        samples={samples}
        format={count}
        series={[{ label: 'Messages', color: 'warning', values: lags }]}
      />
      <Chart
        title="Outcomes"
        samples={samples}
        format={rate}
        series={[
          { label: 'Delivered', color: 'good', values: ratesOf(samples, 'delivered') },
          { label: 'Failed', color: 'warning', values: ratesOf(samples, 'failed') },
          { label: 'Dead', color: 'danger', values: ratesOf(samples, 'deadLettered') },
        ]}
      />
    </div>
  );
}
