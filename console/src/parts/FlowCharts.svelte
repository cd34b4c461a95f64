<!-- What flows through a topic of RocketMQ or to a group, and the lag. -->
<script lang="ts">
  import type { FlowRates } from '../lib/answers';
  import { rate, short } from '../lib/format';
  import { aligned, levels, type Line, rates, timesOf } from '../lib/history';
  import { t } from '../lib/words.svelte';
  import Chart from './Chart.svelte';

  const { flow }: { flow: FlowRates } = $props();
  const times = $derived(timesOf(flow.published_details));
  const lag = $derived<Line[]>([
    { label: t('lag'), colour: 'wait', values: aligned(times, levels(flow.lag_details)), isFilled: true },
  ]);
  const traffic = $derived<Line[]>([
    { label: t('rate.in'), colour: 'in', values: rates(flow.published_details) },
    { label: t('rate.out'), colour: 'out', values: aligned(times, rates(flow.delivered_details)) },
  ]);
</script>

<div class="halves">
  <Chart title={t('chart.backlog')} {times} lines={lag} format={short} />
  <Chart title={t('chart.rates')} {times} lines={traffic} format={rate} />
</div>
