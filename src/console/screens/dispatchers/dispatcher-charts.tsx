import type { VNode } from 'preact';
import { Chart, LagChart } from '../../charts/chart.js';
import { ratesOf, useSamples } from '../../charts/series.js';
import { rate } from '../../format/numbers.js';

export function DispatcherCharts({ name }: { readonly name: string }): VNode {
  const samples = useSamples(name);
  return (
    <div class="columns">
      <LagChart samples={samples} />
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
