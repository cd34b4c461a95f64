<!-- One consumer group of RocketMQ: its rates, its offset in each queue, and its members. -->
<script lang="ts">
  import type { RatedGroup } from '../lib/answers';
  import { get, path, request } from '../lib/api';
  import { age, count, rate } from '../lib/format';
  import { range } from '../lib/history';
  import { live } from '../lib/live.svelte';
  import { rightsFor } from '../lib/rights';
  import { go, to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import ChangeGroup from '../parts/ChangeGroup.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Failure from '../parts/Failure.svelte';
  import FlowCharts from '../parts/FlowCharts.svelte';
  import GroupMembers from '../parts/GroupMembers.svelte';
  import GroupQueues from '../parts/GroupQueues.svelte';
  import KindMark from '../parts/KindMark.svelte';
  import Pause from '../parts/Pause.svelte';
  import ResetGroup from '../parts/ResetGroup.svelte';
  import Title from '../parts/Title.svelte';
  import Trouble from '../parts/Trouble.svelte';

  const { vhost, name }: { vhost: string; name: string } = $props();
  const url = `/troika/groups${path(vhost, name)}`;
  const may = rightsFor(vhost, 'group', name);
  let dialog = $state<'change' | 'reset' | 'delete' | undefined>();
  const close = () => (dialog = undefined);
  const group = live((signal) => get<RatedGroup>(`${url}?${range(600, 5)}`, signal));
</script>

<Title title={name} parent={{ label: t('page.destinations'), href: to(['queues'], { kind: 'group' }) }}>
  {#snippet mark()}<KindMark kind="group" />{/snippet}
  {#snippet about()}<span class="name">{vhost}</span> · {t('kind.group.rocketmq')}
    {#if group.data?.group.paused}<span class="badge">{t('paused')}</span>{/if}
  {/snippet}
  {#snippet actions()}
    <a class="button" href={to(['topology'], { vhost, focus: `group:${name}` })}>{t('page.topology')}</a>
    {#if may('configure')}
      <Pause {url} isPaused={group.data?.group.paused} ondone={() => group.reload()} />
      <button onclick={() => (dialog = 'change')} disabled={!group.data}>{t('change')}</button>
    {/if}
    {#if may('read')}<button onclick={() => (dialog = 'reset')} disabled={!group.data?.topics.length}>
        {t('group.reset')}
      </button>{/if}
    {#if may('configure')}<button class="danger" onclick={() => (dialog = 'delete')} disabled={!group.data}>
        {t('delete')}
      </button>{/if}
  {/snippet}
</Title>

<Failure error={group.error} />
{#if group.data}
  {const { group: data, offsets = [], consumers, flow } = $derived(group.data)}
  <Trouble {vhost} kind="group" {name} />
  <dl class="figures">
    <div>
      <dt>{t('lag')}</dt>
      <dd>{count(data.lag)}</dd>
    </div>
    <div>
      <dt>{t('oldest')}</dt>
      <dd>{age(data.oldest_age_seconds)}</dd>
    </div>
    <div>
      <dt>{t('rate.in')}</dt>
      <dd>{rate(flow?.published_details.rate)}</dd>
    </div>
    <div>
      <dt>{t('rate.out')}</dt>
      <dd>{rate(flow?.delivered_details.rate)}</dd>
    </div>
    <div>
      <dt>{t('members')}</dt>
      <dd>{count(data.members)}</dd>
    </div>
    <div>
      <dt>{t('retries')}</dt>
      <dd>{count(data.retries)}</dd>
    </div>
  </dl>
  {#if flow}<FlowCharts {flow} />{/if}
  <section>
    <h2>{t('group.offsets')}</h2>
    {#if offsets.length === 0}<p class="none">{t('group.topics.none')}</p>{:else}
      <GroupQueues {vhost} queues={offsets} />
    {/if}
  </section>
  <section>
    <h2>{t('members')}</h2>
    {#if consumers.length === 0}<p class="none">{t('group.members.none')}</p>{:else}
      <GroupMembers {vhost} members={consumers} />
    {/if}
  </section>
{/if}

{#if dialog === 'change' && group.data}
  <ChangeGroup {vhost} {name} shown={group.data} onclose={close} ondone={() => group.reload()} />
{:else if dialog === 'reset'}
  <ResetGroup
    {vhost}
    group={name}
    topics={group.data?.topics.map((topic) => topic.name) ?? []}
    onclose={close}
    ondone={() => group.reload()}
  />
{:else if dialog === 'delete'}
  <Confirm
    {vhost}
    title={t('group.delete.title')}
    loss={t('group.delete.loss')}
    {name}
    verb={t('delete')}
    done={t('deleted', { name })}
    run={() => request('DELETE', url)}
    ondone={() => go(['queues'], { kind: 'group' })}
    onclose={close}
  />
{/if}
