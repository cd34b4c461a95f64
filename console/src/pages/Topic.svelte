<!-- One topic of RocketMQ or JMS: its queues and how far each group has read, or its subscribers. -->
<script lang="ts">
  import type { RatedTopic } from '../lib/answers';
  import { get, path } from '../lib/api';
  import { bytes, count, duration, rate } from '../lib/format';
  import { range } from '../lib/history';
  import { live } from '../lib/live.svelte';
  import { kindOfQueue, typeOf } from '../lib/objects';
  import { rightsFor } from '../lib/rights';
  import { go, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import ChangeTopic from '../parts/ChangeTopic.svelte';
  import ConfirmDeletion from '../parts/ConfirmDeletion.svelte';
  import Failure from '../parts/Failure.svelte';
  import FlowCharts from '../parts/FlowCharts.svelte';
  import JmsTopic from '../parts/JmsTopic.svelte';
  import KindMark from '../parts/KindMark.svelte';
  import Publish from '../parts/Publish.svelte';
  import Title from '../parts/Title.svelte';

  const { vhost, name }: { vhost: string; name: string } = $props();
  /** Where clients of JMS find all topics, as keys. */
  const JMS_TOPICS = 'amq.topic';
  const url = `/troika/topics${path(vhost, name)}`;
  let dialog = $state<'publish' | 'change' | 'delete' | undefined>();
  const close = () => (dialog = undefined);
  const topic = live((signal) => get<RatedTopic>(`${url}?${range(600, 5)}`, signal));
  const isRocketmq = $derived(topic.data?.topic.protocol === 'RocketMQ');
  const [ofRocketmq, ofJms] = [rightsFor(vhost, 'topic', name), rightsFor(vhost, 'exchange', JMS_TOPICS)];
  const may = $derived(isRocketmq ? ofRocketmq : ofJms);
</script>

<Title title={name} parent={{ label: t('page.destinations'), href: to(['queues'], { kind: 'topic' }) }}>
  {#snippet mark()}<KindMark kind="topic" />{/snippet}
  {#snippet about()}
    <span class="name">{vhost}</span>
    {#if topic.data}· {typeOf({ kind: 'topic', protocol: topic.data.topic.protocol })}{/if}
  {/snippet}
  {#snippet actions()}
    <a
      class="button"
      href={to(['topology'], { vhost, focus: `${isRocketmq ? 'topic' : 'jms-topic'}:${name}` })}
    >
      {t('page.topology')}
    </a>
    {#if isRocketmq && may('read')}<a class="button" href={to(['messages'], { vhost, queue: name })}>
        {t('browse')}
      </a>{/if}
    {#if may('read')}<a class="button" href={to(['tail', vhost, isRocketmq ? 'topic' : 'jms-topic', name])}>
        {t('tail')}
      </a>{/if}
    {#if may('write')}<button onclick={() => (dialog = 'publish')} disabled={!topic.data}>
        {t('publish')}
      </button>{/if}
    {#if isRocketmq && may('configure')}
      <button onclick={() => (dialog = 'change')}>{t('change')}</button>
      <button class="danger" onclick={() => (dialog = 'delete')}>{t('delete')}</button>
    {/if}
  {/snippet}
</Title>

<Failure error={topic.error} />
{#if topic.data}
  {const { topic: data, partitions, groups, bindings, flow, retention_hours } = $derived(topic.data)}
  {const hasBrokers = $derived(partitions.some(({ broker }) => broker !== partitions[0]?.broker))}
  {#if isRocketmq}
    <dl class="figures">
      <div>
        <dt>{t('messages')}</dt>
        <dd>{count(data.messages)}</dd>
      </div>
      <div>
        <dt>{t('published.total')}</dt>
        <dd>{count(data.published)}</dd>
      </div>
      <div>
        <dt>{t('published.bytes')}</dt>
        <dd>{bytes(data.published_bytes)}</dd>
      </div>
      <div>
        <dt>{t('rate.in')}</dt>
        <dd>{rate(flow?.published_details.rate)}</dd>
      </div>
      <div>
        <dt>{t('rate.out')}</dt>
        <dd>{rate(flow?.delivered_details.rate)}</dd>
      </div>
      {#if retention_hours}
        <div>
          <dt>{t('topic.retention')}</dt>
          <dd>{duration(retention_hours * 3_600_000)}</dd>
        </div>
      {/if}
    </dl>
    {#if flow}<FlowCharts {flow} />{/if}

    <div class="halves">
      <section>
        <h2>{t('kinds.group')}</h2>
        {#if groups.length === 0}<p class="none">{t('topic.groups.none')}</p>{:else}
          <div class="scroll" {@attach scrollsByKeys}>
            <table>
              <tbody>
                {#each groups as group (group.name)}
                  <tr>
                    <th scope="row">
                      <a class="name" href={to(['groups', vhost, group.name])}>{group.name}</a>
                    </th>
                    <td class="number">{t('lag.of', { count: group.lag })}</td>
                  </tr>
                {/each}
              </tbody>
            </table>
          </div>
        {/if}
      </section>
      <section>
        <h2>{t('partitions')}</h2>
        <div class="scroll" {@attach scrollsByKeys}>
          <table>
            <thead>
              <tr>
                <th scope="col">{t('partition')}</th>
                {#if hasBrokers}<th scope="col">{t('broker.name')}</th>{/if}
                <th scope="col" class="number">{t('offset.first')}</th>
                <th scope="col" class="number">{t('offset.next')}</th>
                <th scope="col" class="number">{t('messages')}</th>
              </tr>
            </thead>
            <tbody>
              {#each partitions as partition (partition.number)}
                <tr>
                  <th scope="row">
                    <a href={to(['messages'], { vhost, queue: name, partition: String(partition.number) })}>
                      {partition.queue}
                    </a>
                  </th>
                  {#if hasBrokers}<td class="name">{partition.broker}</td>{/if}
                  <td class="number">{count(partition.first_offset)}</td>
                  <td class="number">{count(partition.next_offset)}</td>
                  <td class="number">{count(partition.messages)}</td>
                </tr>
              {/each}
            </tbody>
          </table>
        </div>
      </section>
    </div>
  {:else}
    <JmsTopic {vhost} shown={topic.data} />
  {/if}

  {#if isRocketmq && bindings.length > 0}
    <section>
      <h2>{t('kinds.subscription')}</h2>
      <ul class="plain">
        {#each bindings as { target, target_type }, at (at)}
          <li class="marked">
            <KindMark kind={target_type === 'queue' ? kindOfQueue(target, undefined) : 'exchange'} />
            <a class="name" href={to([target_type === 'queue' ? 'queues' : 'exchanges', vhost, target])}>
              {target}
            </a>
          </li>
        {/each}
      </ul>
    </section>
  {/if}
{/if}

{#if dialog === 'publish'}
  {const target = $derived(isRocketmq ? { exchange: name } : { exchange: JMS_TOPICS, routingKey: name })}
  <Publish {vhost} {...target} onclose={close} ondone={() => topic.reload()} />
{:else if dialog === 'change' && topic.data}
  <ChangeTopic {vhost} {name} shown={topic.data} onclose={close} ondone={() => topic.reload()} />
{:else if dialog === 'delete'}
  <ConfirmDeletion
    {vhost}
    title={t('topic.delete.title')}
    {name}
    {url}
    loss={(count) => t('topic.delete.loss', { count })}
    count={async () => (await get<RatedTopic>(url)).topic.messages}
    ondone={() => go(['queues'], { kind: 'topic' })}
    onclose={close}
  />
{/if}
