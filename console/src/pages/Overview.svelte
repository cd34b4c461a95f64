<!-- Is the server healthy? What flows, what waits, what grows. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { splitReady } from '../lib/backlog';
  import { count, rate, short } from '../lib/format';
  import { levels, type Line, range, rates, timesOf } from '../lib/history';
  import { live } from '../lib/live.svelte';
  import type { Overview } from '../lib/objects';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Brokers from '../parts/Brokers.svelte';
  import Chart from '../parts/Chart.svelte';
  import Failure from '../parts/Failure.svelte';
  import LastBackup from '../parts/LastBackup.svelte';
  import Loading from '../parts/Loading.svelte';
  import Nodes from '../parts/Nodes.svelte';
  import Snippets from '../parts/Snippets.svelte';
  import TestMessage from '../parts/TestMessage.svelte';
  import Title from '../parts/Title.svelte';
  import TopList from '../parts/TopList.svelte';
  import Verdict from '../parts/Verdict.svelte';

  const QUEUES = 'kind=queue,subscription,stream';

  let seconds = $state(600);
  const steps = new Map([
    [600, 5],
    [3600, 10],
    [86_400, 300],
  ]);

  const overview = live(async (signal) => {
    const loaded = await get<Overview>(`/overview?${range(seconds, steps.get(seconds)!)}`, signal);
    return { ...loaded, ...(await splitReady(loaded.queue_totals.messages_ready, signal)) };
  });
  const stats = $derived(overview.data?.message_stats);
  const unroutable = $derived(
    (stats?.drop_unroutable_details?.rate ?? 0) + (stats?.return_unroutable_details?.rate ?? 0),
  );
  const queued = $derived(overview.data?.queue_totals);
  const totals = $derived(overview.data?.object_totals);
  const isEmpty = $derived(totals && totals.queues === 0 && totals.connections === 0);

  const flow = $derived<Line[]>([
    { label: t('rate.in'), colour: 'in', values: rates(stats?.publish_details) },
    { label: t('rate.out'), colour: 'out', values: rates(stats?.deliver_get_details) },
    { label: t('rate.ack'), colour: 'ack', values: rates(stats?.ack_details) },
  ]);
  const backlog = $derived<Line[]>([
    {
      label: t(overview.data?.retained ? 'retained.or_ready' : 'ready'),
      colour: 'wait',
      values: levels(queued?.messages_ready_details),
      isFilled: true,
    },
    { label: t('unacknowledged'), colour: 'ack', values: levels(queued?.messages_unacknowledged_details) },
  ]);
</script>

<Title title={t('page.overview')}>
  {#snippet actions()}
    <select bind:value={seconds} aria-label={t('range')}>
      <option value={600}>{t('range.10min')}</option>
      <option value={3600}>{t('range.1h')}</option>
      <option value={86_400}>{t('range.1d')}</option>
    </select>
  {/snippet}
</Title>

<Failure error={overview.error} />

{#if session.isMonitoring}
  <Nodes />
  <Verdict />
  <Brokers />
{/if}

{#if !overview.data && !overview.error}
  <Loading />
{:else if overview.data}
  {#if isEmpty}
    <section>
      <h2>{t('start.title')}</h2>
      <p>{t('start.text')}</p>
      <Snippets listeners={overview.data.listeners} />
    </section>
    <TestMessage />
  {/if}

  <dl class="figures">
    <div>
      <dt>{t('rate.in')}</dt>
      <dd>{rate(stats?.publish_details?.rate)}</dd>
    </div>
    <div>
      <dt>{t('rate.out')}</dt>
      <dd>{rate(stats?.deliver_get_details?.rate)}</dd>
    </div>
    {#if session.isMonitoring}
      <div>
        <dt>{t('rate.unroutable')}</dt>
        <dd>{rate(unroutable)}</dd>
      </div>
    {/if}
    <div>
      <dt>{t('rate.redelivered')}</dt>
      <dd>{rate(stats?.redeliver_details?.rate)}</dd>
    </div>
    <div>
      <dt>{t('ready')}</dt>
      <dd>{count(overview.data.ready)}</dd>
    </div>
    {#if overview.data.retained > 0}
      <div>
        <dt>{t('retained.streams')}</dt>
        <dd>{count(overview.data.retained)}</dd>
      </div>
    {/if}
    <div>
      <dt>{t('unacknowledged')}</dt>
      <dd>{count(queued?.messages_unacknowledged)}</dd>
    </div>
    <div>
      <dt>{t('connections')}</dt>
      <dd>{count(totals?.connections)}</dd>
    </div>
    <div>
      <dt>{t('consumers')}</dt>
      <dd>{count(totals && totals.consumers + (totals.group_members ?? 0))}</dd>
    </div>
    {#if session.isMonitoring}<LastBackup />{/if}
  </dl>

  {#if session.isMonitoring}
    <div class="halves">
      <Chart title={t('chart.rates')} times={timesOf(stats?.publish_details)} lines={flow} format={rate} />
      <Chart
        title={t('chart.backlog')}
        times={timesOf(queued?.messages_ready_details)}
        lines={backlog}
        format={short}
      />
    </div>
  {/if}

  <div class="halves">
    <TopList
      title={t('top.backlog')}
      query="{QUEUES}&sort=messages"
      value={(row) => count(row.messages)}
      hasGrowth
    />
    <TopList
      title={t('top.busy')}
      query="{QUEUES},topic&built_in=false&sort=in_rate"
      value={(row) => rate(row.in_rate)}
    />
    <TopList title={t('top.lag')} query="kind=group&sort=lag" value={(row) => count(row.lag)} />
  </div>
{/if}
