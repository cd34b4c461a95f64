<!-- A JMS topic stores nothing: what flows through it, and the subscribers that hold its messages. -->
<script lang="ts">
  import type { RatedTopic, SubscriberRow } from '../lib/answers';
  import { age, count, rate, short } from '../lib/format';
  import { aligned, levels, type Line, rates, timesOf } from '../lib/history';
  import { kindOfQueue } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Chart from './Chart.svelte';
  import KindMark from './KindMark.svelte';

  const { vhost, shown }: { vhost: string; shown: RatedTopic } = $props();
  const ROWS_MAX = 200;

  const subscribers = $derived(shown.subscribers ?? []);
  const sum = (of: (one: SubscriberRow) => number) => subscribers.reduce((all, one) => all + of(one), 0);
  const { queue_totals: totals, message_stats: stats } = $derived(shown);

  const times = $derived(timesOf(shown.published_details));
  const backlog = $derived<Line[]>([
    {
      label: t('ready'),
      colour: 'wait',
      values: aligned(times, levels(totals?.messages_ready_details)),
      isFilled: true,
    },
    {
      label: t('unacknowledged'),
      colour: 'ack',
      values: aligned(times, levels(totals?.messages_unacknowledged_details)),
    },
  ]);
  const flow = $derived<Line[]>([
    { label: t('rate.in'), colour: 'in', values: rates(shown.published_details) },
    { label: t('rate.out'), colour: 'out', values: aligned(times, rates(stats?.deliver_get_details)) },
    { label: t('rate.ack'), colour: 'ack', values: aligned(times, rates(stats?.ack_details)) },
  ]);
  const figures = $derived([
    [t('topic.subscribers'), count(subscribers.length)],
    [t('ready'), count(sum((one) => one.ready))],
    [t('unacknowledged'), count(sum((one) => one.unacknowledged))],
    [t('published.total'), count(shown.topic.published)],
    [t('rate.in'), rate(shown.published_details?.rate)],
    [t('rate.out'), rate(stats?.deliver_get_details?.rate)],
  ]);

  function title({ queue, subscription }: SubscriberRow): string {
    if (subscription !== null) return subscription;
    return kindOfQueue(queue, undefined) === 'subscription' ? t('topic.subscriber.volatile') : queue;
  }
</script>

<dl class="figures">
  {#each figures as [label, value], at (at)}
    <div>
      <dt>{label}</dt>
      <dd>{value}</dd>
    </div>
  {/each}
</dl>
<div class="halves">
  <Chart title={t('chart.backlog')} {times} lines={backlog} format={short} />
  <Chart title={t('chart.rates')} {times} lines={flow} format={rate} />
</div>

<section>
  <h2>{t('topic.subscribers')}</h2>
  {#if subscribers.length === 0}<p class="none">{t('topic.subscribers.none')}</p>{:else}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('topic.subscription')}</th>
            <th scope="col">{t('client')}</th>
            <th scope="col">{t('topic.pattern')}</th>
            <th scope="col">{t('messages.selector')}</th>
            <th scope="col" class="number">{t('ready')}</th>
            <th scope="col" class="number">{t('unacknowledged')}</th>
            <th scope="col" class="number">{t('oldest')}</th>
          </tr>
        </thead>
        <tbody>
          {#each subscribers.slice(0, ROWS_MAX) as one (one.queue)}
            <tr>
              <th scope="row">
                <span class="marked">
                  <KindMark kind={kindOfQueue(one.queue, undefined)} />
                  <a class="name" href={to(['queues', vhost, one.queue])}>{title(one)}</a>
                  {#if one.paused}<span class="badge">{t('paused')}</span>{/if}
                </span>
              </th>
              <td>
                {#if one.connection_name}
                  <a class="name" href={to(['connections', one.connection_name])}>
                    {one.client || one.connection_name}
                  </a>
                {:else}
                  <span class="name">{one.client ?? ''}</span>
                  <span class="none">
                    {one.consumers === 0
                      ? t('topic.subscriber.offline')
                      : t('topic.consumers', { count: one.consumers })}
                  </span>
                {/if}
              </td>
              <td class="name">{one.pattern}</td>
              <td class="name">{one.selector ?? (one.filtered ? t('yes') : '')}</td>
              <td class="number">{count(one.ready)}</td>
              <td class="number">{count(one.unacknowledged)}</td>
              <td class="number">{age(one.oldest_age_seconds)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    {#if subscribers.length > ROWS_MAX}
      <p class="none">{t('jms.cut', { shown: count(ROWS_MAX), all: count(subscribers.length) })}</p>
    {/if}
    {#if subscribers.some(({ pattern }) => pattern !== shown.topic.name)}
      <p class="none">{t('topic.patterns')}</p>
    {/if}
  {/if}
</section>
