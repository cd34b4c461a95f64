<!-- Who leads, who lags and why, and what the next failure would do. It needs no leader. -->
<script lang="ts">
  import { UNREACHABLE } from '../lib/api';
  import { hostOf, inOrder, type MemberRow, sitesOf } from '../lib/cluster';
  import { changeMember, loadCluster } from '../lib/cluster-requests';
  import { count, milliseconds } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import { fullName } from '../lib/replacement';
  import { change, route } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Failure from '../parts/Failure.svelte';
  import Title from '../parts/Title.svelte';
  import ChooseName from './cluster/ChooseName.svelte';
  import Condition from './cluster/Condition.svelte';
  import LeaderChanges from './cluster/LeaderChanges.svelte';
  import Member from './cluster/Member.svelte';
  import Newcomer from './cluster/Newcomer.svelte';
  import Replacement from './cluster/Replacement.svelte';
  import SingleNode from './cluster/SingleNode.svelte';
  import TakeOver from './cluster/TakeOver.svelte';

  /** An election takes about as long. */
  const PAUSE_MS = 1000;

  const view = polled(loadCluster, PAUSE_MS);
  const isStale = $derived(view.isStale);
  let asked = $state.raw<{ action: 'lead' | 'replace' | 'forget'; member: MemberRow } | undefined>();
  const onclose = () => (asked = undefined);

  /** It is in the address, so it outlasts a reload. */
  const plan = $derived.by(() => {
    const [old, number, name] = ['replace', 'number', 'with'].map((key) => route.query.get(key));
    return old && name && fullName(name) === name && session.isAdministrator
      ? { old, number: Number(number), name }
      : undefined;
  });

  /** Where its console is, if all nodes use the same port. */
  function consoleOf(name: string): string {
    const { protocol, port, pathname, hash } = location;
    return `${protocol}//${hostOf(name)}${port && `:${port}`}${pathname}${hash}`;
  }
</script>

{#snippet about()}
  {#if view.data}
    {const { name, members_seen_by: leader } = $derived(view.data.status)}
    {const values = $derived({ own: name, leader: leader ?? '' })}
    <span class="name">{t(leader ? 'cluster.view.leader' : 'cluster.view.own', values)}</span>
  {/if}
{/snippet}

<Title title={t('page.cluster')} {...view.data ? { about } : {}} />

<Failure error={view.error} />
{#if view.data === null}
  <SingleNode />
{:else if view.data}
  {const { status, time } = $derived(view.data)}
  {const members = $derived(inOrder(status.members))}
  {const mayChange = $derived(session.isAdministrator && !isStale)}

  {#if !isStale}
    <Condition {status} />
    {#if session.isAdministrator && status.outlook.next_steps.includes('take_over')}<TakeOver />{/if}
  {:else if view.error?.code === UNREACHABLE}
    <p class="elsewhere">
      {t('cluster.elsewhere')}
      {#each new Set(members.map(({ name }) => name).filter((name) => name !== status.name)) as name (name)}
        <a class="name" href={consoleOf(name)}>{name}</a>
      {/each}
    </p>
  {/if}

  {#if plan}
    <Replacement
      {status}
      {plan}
      onforget={(member) => (asked = { action: 'forget', member })}
      onclose={() => change({ replace: undefined, number: undefined, with: undefined })}
    />
  {/if}

  {#if members.length > 0}
    <section>
      <h2>{t(isStale ? 'cluster.members.stale' : 'cluster.members')}</h2>
      {#each sitesOf(members) as { site, rows } (site)}
        {#if site !== 'all'}<p class="site">{t(`cluster.site.${site}`)}</p>{/if}
        <ul class={['members', { stale: isStale }]}>
          {#each rows as member (member.number)}
            <Member {status} {time} {member} {mayChange} onask={(action) => (asked = { action, member })} />
          {/each}
          {#if site !== 'learners'}
            {#each status.copies as copy, at (at)}<Newcomer name={copy.to} {copy} />{/each}
          {/if}
          {#if site !== 'voters'}
            {#each status.not_joined ?? [] as name (name)}<Newcomer {name} />{/each}
          {/if}
        </ul>
      {/each}
    </section>

    {const { commits, commit_us: commitUs, longest_turn_us: turnUs } = $derived(status.counters)}
    <dl class="figures">
      <div>
        <dt>{t('cluster.term')}</dt>
        <dd>{count(status.term)}</dd>
      </div>
      <div>
        <dt>{t('cluster.committed')}</dt>
        <dd>{count(status.commit_index)}</dd>
      </div>
      <div>
        <dt>{t('cluster.longest_turn')}</dt>
        <dd>{milliseconds(turnUs / 1000)}</dd>
      </div>
      <div>
        <dt>{t('cluster.timeout')}</dt>
        <dd>{milliseconds(status.election_timeout_ms)}</dd>
      </div>
      <div>
        <dt>{t('cluster.machine_version')}</dt>
        <dd>{count(status.machine_version)}</dd>
      </div>
      {#if status.role === 'leader' && commits > 0}
        <div>
          <dt>{t('cluster.commit_time')}</dt>
          <dd>{milliseconds(commitUs / commits / 1000)}</dd>
        </div>
      {/if}
    </dl>

    <LeaderChanges changes={status.leader_changes} {time} />
  {/if}

  {#if asked}
    {const { action, member } = asked}
    {const name = member.name}
    {#if action === 'replace'}
      <ChooseName {status} {member} {onclose} />
    {:else}
      <Confirm
        title={t(`cluster.${action}.title`, { name })}
        loss={t(`cluster.${action}.loss`, { name })}
        points={action === 'lead'
          ? status.outlook.lead_change.flatMap((one) => (one === 'other' ? [] : t(`clients.${one}`)))
          : []}
        {...action === 'forget' ? { name } : { isHarmless: true }}
        verb={t(`cluster.${action}.verb`)}
        done={t(`cluster.${action}.done`, { name })}
        run={() => changeMember(action, member.name)}
        ondone={view.reload}
        {onclose}
      />
    {/if}
  {/if}
{/if}

<style>
  .members {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(15rem, 100%), 1fr));
    gap: 1rem;
    margin: 0;
    padding: 0;
    list-style: none;
  }
  .site {
    max-width: none;
    margin: 0 0 0.6rem;
    color: var(--ink-2);
  }
  .members + .site {
    margin-top: 1.5rem;
  }
  .stale {
    filter: grayscale(1);
  }
  .elsewhere {
    display: flex;
    flex-wrap: wrap;
    gap: 0.25rem 0.75rem;
    margin: 0 0 1.75rem;
  }
</style>
