<!-- One queue: what flows, who reads it, where its messages come from, which settings hold. -->
<script lang="ts">
  import type { RabbitQueueDetails, ShownStream } from '../lib/answers';
  import { get, path } from '../lib/api';
  import { age, count, rate, short } from '../lib/format';
  import { levels, type Line, range, rates, timesOf, Watched } from '../lib/history';
  import type { Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { countMessages } from '../lib/messages';
  import { type Binding, type Destination, kindOfQueue, subscriptionOf, typeOf } from '../lib/objects';
  import { rightsFor } from '../lib/rights';
  import { go, to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Bind from '../parts/Bind.svelte';
  import BindingMap from '../parts/BindingMap.svelte';
  import Chart from '../parts/Chart.svelte';
  import ConfirmDeletion from '../parts/ConfirmDeletion.svelte';
  import Consumers from '../parts/Consumers.svelte';
  import Copy from '../parts/Copy.svelte';
  import Failure from '../parts/Failure.svelte';
  import KindMark from '../parts/KindMark.svelte';
  import OnDemand from '../parts/OnDemand.svelte';
  import Pause from '../parts/Pause.svelte';
  import Publish from '../parts/Publish.svelte';
  import QueueElsewhere from '../parts/QueueElsewhere.svelte';
  import Settings from '../parts/EffectiveSettings.svelte';
  import StreamClients from '../parts/StreamClients.svelte';
  import Title from '../parts/Title.svelte';
  import TransferDialog from '../parts/TransferDialog.svelte';
  import Trouble from '../parts/Trouble.svelte';

  const { vhost, name }: { vhost: string; name: string } = $props();
  const url = `/queues${path(vhost, name)}`;
  const may = rightsFor(vhost, 'queue', name);
  const mayByName = rightsFor(vhost, 'exchange', 'amq.default');
  const SELECTORS_MAX = 5;
  const subscription = subscriptionOf(name);

  let seen = $state.raw(new Watched());
  const queue = live(async (signal) => {
    const loaded = await get<RabbitQueueDetails>(`${url}?${range(600, 5)}`, signal);
    seen = seen.with(loaded);
    return loaded;
  });
  const bindings = live((signal) => get<Binding[]>(`${url}/bindings`, signal));
  // RabbitMQ's answer does not say whether the queue is paused.
  const paused = live(async (signal) => {
    const exactly = `^${name.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')}$`;
    const query = new URLSearchParams({
      kind: 'queue,stream,subscription',
      name: exactly,
      use_regex: 'true',
      page: '1',
    });
    const { items } = await get<Page<Destination>>(`/troika/destinations${path(vhost)}?${query}`, signal);
    return items.find((row) => row.name === name)?.paused;
  });

  let dialog = $state<'publish' | 'move' | 'purge' | 'delete' | 'bind' | undefined>();
  const close = () => (dialog = undefined);
  const reload = () => queue.reload();

  const isStream = $derived(queue.data?.type === 'stream');
  const stream = live(async (signal) =>
    isStream ? get<ShownStream>(`/troika/streams${path(vhost, name)}`, signal) : undefined,
  );
  const held = $derived(t(isStream ? 'retained' : 'ready'));

  async function countAll() {
    const isCountable = may('read') && queue.data && !isStream;
    return (
      await (isCountable
        ? countMessages({ vhost, queue: name, selection: {} })
        : get<RabbitQueueDetails>(url))
    ).messages;
  }

  /** Those of the consumers, if each has one. */
  const selectors = $derived.by(() => {
    const all = (queue.data?.consumer_details ?? []).map(({ selector }) => selector ?? '');
    return subscription || all.includes('') ? [] : [...new Set(all)].slice(0, SELECTORS_MAX);
  });

  /** The samples of the server, or what this page has seen. */
  const stats = $derived(queue.data?.message_stats);
  const samples = $derived(queue.data?.messages_ready_details?.samples);
  const times = $derived(samples ? timesOf(queue.data?.messages_ready_details) : seen.times);
  const backlog = $derived<Line[]>([
    {
      label: held,
      colour: 'wait',
      values: samples ? levels(queue.data?.messages_ready_details) : seen.values.ready,
      isFilled: true,
    },
    {
      label: t('unacknowledged'),
      colour: 'ack',
      values: samples ? levels(queue.data?.messages_unacknowledged_details) : seen.values.unacknowledged,
    },
  ]);
  const flow = $derived<Line[]>([
    { label: t('rate.in'), colour: 'in', values: samples ? rates(stats?.publish_details) : seen.values.in },
    {
      label: t('rate.out'),
      colour: 'out',
      values: samples ? rates(stats?.deliver_get_details) : seen.values.out,
    },
    { label: t('rate.ack'), colour: 'ack', values: samples ? rates(stats?.ack_details) : seen.values.ack },
  ]);
</script>

<Title title={name} parent={{ label: t('page.destinations'), href: to(['queues']) }}>
  {#snippet mark()}<KindMark kind={kindOfQueue(name, queue.data?.type)} />{/snippet}
  {#snippet about()}
    {#if queue.data}
      <span class="name">{vhost}</span> · {typeOf({
        kind: kindOfQueue(name, queue.data.type),
        type: queue.data.type,
      })} ·
      {t(queue.data.durable ? 'durable' : 'transient')}
      {#if queue.data.exclusive}· {t('exclusive')}{/if}
      {#if queue.data.auto_delete}· {t('auto_delete')}{/if}
      {#if subscription}· <span class="name">{t('subscription.of', subscription)}</span>{/if}
      {#if paused.data}<span class="badge">{t('paused')}</span>{/if}
      <Copy text={name} />
    {/if}
  {/snippet}
  {#snippet actions()}
    <a class="button" href={to(['topology'], { vhost, focus: `queue:${name}` })}>{t('page.topology')}</a>
    {#if may('read')}
      <a class="button" href={to(['messages'], { vhost, queue: name })}>{t('browse')}</a>
      <a class="button" href={to(['tail', vhost, 'queue', name])}>{t('tail')}</a>
    {/if}
    {#if mayByName('write')}<button onclick={() => (dialog = 'publish')}>{t('publish')}</button>{/if}
    {#if may('configure')}<Pause
        url="/troika{url}"
        isPaused={paused.data}
        ondone={() => paused.reload()}
      />{/if}
    {#if may('read') && !isStream}
      {#if mayByName('write')}<button onclick={() => (dialog = 'move')}>
          {t('move')}
        </button>{/if}
      <button onclick={() => (dialog = 'purge')}>{t('purge')}</button>
    {/if}
    {#if may('configure')}<button class="danger" onclick={() => (dialog = 'delete')}>
        {t('delete')}
      </button>{/if}
  {/snippet}
</Title>

<Failure error={queue.error ?? paused.error} />
{#if queue.data}
  {const data = $derived(queue.data)}
  <Trouble {vhost} kind="queue" {name} />
  {#if selectors.length > 0 && data.messages_ready > 0}
    <p class="verdict warning selectors" role="note">
      {t('queue.selectors')}
      {#each selectors as selector (selector)}<code class="name">{selector}</code>{/each}
    </p>
  {/if}
  <dl class="figures">
    <div>
      <dt>{held}</dt>
      <dd>{count(data.messages_ready)}</dd>
    </div>
    <div>
      <dt>{t('unacknowledged')}</dt>
      <dd>{count(data.messages_unacknowledged)}</dd>
    </div>
    {#if !isStream}<div>
        <dt>{t('oldest')}</dt>
        <dd>{age(data.oldest_age_seconds)}</dd>
      </div>{/if}
    <div>
      <dt>{t('consumers')}</dt>
      <dd>{count(data.consumers)}</dd>
    </div>
    <div>
      <dt>{t('rate.in')}</dt>
      <dd>{rate(stats?.publish_details?.rate)}</dd>
    </div>
    <div>
      <dt>{t('rate.out')}</dt>
      <dd>{rate(stats?.deliver_get_details?.rate)}</dd>
    </div>
    <div>
      <dt>{t('redelivered')}</dt>
      <dd>{count(stats?.redeliver)}</dd>
    </div>
  </dl>
  <div class="halves">
    <Chart title={t(isStream ? 'messages' : 'chart.backlog')} {times} lines={backlog} format={short} />
    <Chart title={t('chart.rates')} {times} lines={flow} format={rate} />
  </div>

  {#if !isStream}<QueueElsewhere {vhost} {name} activity="{stats?.publish} {data.messages}" />{/if}

  <section>
    <header class="section">
      <h2>{t('bindings')}</h2>
      {#if may('write')}<button onclick={() => (dialog = 'bind')}>{t('binding.add')}</button>{/if}
    </header>
    <BindingMap mayRemove={may('write')} bindings={bindings.data ?? []} onremoved={() => bindings.reload()} />
  </section>

  <section>
    <h2>{t('consumers')}</h2>
    <Consumers consumers={data.consumer_details ?? []} none={t('consumers.none')} />
  </section>

  {#if may('read')}
    <OnDemand load={() => import('../parts/QueueHistory.svelte')}>
      {#snippet children(QueueHistory)}<QueueHistory {vhost} {name} />{/snippet}
    </OnDemand>
  {/if}

  {#if stream.data}
    <StreamClients {...stream.data} />
    {#if stream.data.has_more_tracking}<p class="none">{t('stream.more')}</p>{/if}
  {/if}

  <section>
    <h2>{t('settings')}</h2>
    <Settings
      declared={data.arguments}
      effective={data.effective_policy_definition}
      policy={data.policy}
      operatorPolicy={data.operator_policy}
    />
  </section>
{/if}

{#if dialog === 'publish'}
  <Publish {vhost} exchange="" routingKey={name} onclose={close} ondone={reload} />
{:else if dialog === 'move' || dialog === 'purge'}
  <TransferDialog
    order={{ verb: dialog, vhost, queue: name, selection: {}, ...(dialog === 'purge' && { name }) }}
    onclose={close}
    ondone={reload}
  />
{:else if dialog === 'bind'}
  <Bind {vhost} end={{ destination: name, kind: 'q' }} onclose={close} ondone={() => bindings.reload()} />
{:else if dialog === 'delete'}
  <ConfirmDeletion
    {vhost}
    title={t('queue.delete.title')}
    {name}
    {url}
    loss={(count) => t('queue.delete.loss', { count })}
    count={countAll}
    hasIfEmpty={queue.data?.type === 'classic'}
    ondone={() => go(['queues'])}
    onclose={close}
  />
{/if}

<style>
  .selectors {
    max-width: none;
    margin-top: 0;
  }
  .selectors code {
    display: block;
    margin-top: 0.25rem;
  }
</style>
