<!-- One member. Its five parts line up with those of its neighbours. -->
<script lang="ts">
  import {
    canLead,
    type ClusterStatus,
    consequenceOf,
    fallsBehind,
    hasOtherDigest,
    hasWrongClock,
    labelAndDomain,
    type MemberRow,
    roleOf,
    severityOfMember,
  } from '../../lib/cluster';
  import { count, offset } from '../../lib/format';
  import { t, wordOr } from '../../lib/words.svelte';
  import Icon from '../../parts/Icon.svelte';

  interface Props {
    status: ClusterStatus;
    member: MemberRow;
    mayChange: boolean;
    onask: (action: 'lead' | 'replace' | 'forget') => void;
  }
  const { status, member, mayChange, onask }: Props = $props();
  const id = $props.id();
  const [label, domain] = $derived(labelAndDomain(member.name));
  const role = $derived(roleOf(status, member));
  const consequence = $derived(consequenceOf(status, member));
  /** Only a leader knows how far the others are, and their clients. */
  const isLeadersView = $derived(status.role === 'leader' || !!status.members_seen_by);
  const isUnwell = $derived(!member.is_connected || fallsBehind(member));
  const state = $derived.by(() => {
    if (!member.is_connected) return t('lag.disconnected');
    if (!isLeadersView) return t('member.connected');
    if (member.lag_code) return wordOr(`lag.${member.lag_code}`, member.lag_reason ?? '');
    return t(member.is_leader ? 'member.decides' : role === 'witness' ? 'member.votes' : 'member.current');
  });
  /** What the server knows beyond "it is not connected". */
  const detail = $derived(
    member.is_connected ? undefined : member.lag_reason?.replace(/^it is not connected:? ?/, ''),
  );
  const hasCopy = $derived(status.copies.some(({ to }) => to === member.name));
  /** `forget` removes all members of a name. */
  const hasTwin = $derived(status.members.some((one) => one !== member && one.name === member.name));
  /** The last report of an absent member is out of date. */
  const known = (text: string | undefined) => (member.is_connected && text) || '–';
</script>

{#snippet fact(label: string, text: string, isWrong = false)}
  <div>
    <dt>{label}</dt>
    <dd class={{ wrong: isWrong }}>
      {#if isWrong}<Icon name="warning" label={t('verdict.warning')} />{/if}
      {text}
    </dd>
  </div>
{/snippet}

<li class={['panel', severityOfMember(member), { leader: role === 'leader' }]} aria-labelledby={id}>
  <header>
    <h3 class="name" {id}>{label}</h3>
    <span class="role">{t(`role.${role}`)}</span>
    {#if domain}<small class="name">{domain}</small>{/if}
  </header>
  <div class="states">
    <p class={{ wrong: isUnwell }}><Icon name={isUnwell ? 'warning' : 'check'} /> {state}</p>
    {#if detail && !hasCopy}<small class="name" lang="en">{detail}</small>{/if}
    {#each member.alarms as alarm (alarm)}
      <p class="wrong"><Icon name="warning" /> {wordOr(`member.alarm.${alarm}`, alarm)}</p>
    {/each}
  </div>
  <dl>
    {const lag = $derived(isLeadersView && role !== 'witness' ? member.lag_entries : null)}
    {const file = $derived(
      member.file_differs === null ? undefined : member.file_differs ? 'differs' : 'same',
    )}
    {@render fact(t('lag'), lag === null ? '–' : t('member.entries', { count: lag }))}
    {@render fact(
      t('member.clock'),
      known(
        member.name === (status.members_seen_by ?? status.name)
          ? t('member.clock.reference')
          : offset(member.clock_offset_ms),
      ),
      member.is_connected && hasWrongClock(member),
    )}
    {@render fact(t('member.file'), known(file && t(`member.file.${file}`)), file === 'differs')}
    {@render fact(
      t('member.digest'),
      known(role === 'witness' ? undefined : t(`member.digest.${member.digest}`)),
      member.is_connected && hasOtherDigest(member),
    )}
    {@render fact(
      t('member.relayed'),
      known(isLeadersView && role !== 'witness' ? count(member.relayed_connections) : undefined),
    )}
    {@render fact(t('version'), member.version ?? '–')}
    {@render fact(t('cluster.machine_version'), count(member.machine_version))}
  </dl>
  <div class={{ next: consequence }}>
    {#if consequence}
      <small>{t('cluster.failure')}</small>
      <span class={{ stops: consequence === 'stops' }}>{t(`consequence.${consequence}`)}</span>
    {/if}
  </div>
  <div class={{ changes: mayChange }}>
    {#if mayChange && !hasTwin}
      {#if canLead(member)}
        <button aria-describedby={id} onclick={() => onask('lead')}>{t('cluster.lead')}</button>
      {/if}
      <button aria-describedby={id} onclick={() => onask('replace')}>{t('cluster.replace')}</button>
      {#if !member.is_connected}
        <button class="danger" aria-describedby={id} onclick={() => onask('forget')}>
          {t('cluster.forget')}
        </button>
      {/if}
    {/if}
  </div>
</li>

<style>
  li {
    --edge: var(--warning);
    display: grid;
    grid-row: span 5;
    grid-template-rows: subgrid;
    grid-template-columns: minmax(0, 1fr);
    gap: 0;
  }
  li.leader {
    border-color: var(--accent);
  }
  li.critical {
    --edge: var(--bad);
  }
  li.warning,
  li.critical {
    border-color: color-mix(in srgb, var(--edge) 60%, transparent);
  }
  header {
    display: grid;
    grid-template-columns: minmax(0, 1fr) auto;
    align-content: start;
    align-items: start;
    column-gap: 0.5rem;
  }
  header small {
    grid-column: 1 / -1;
  }
  h3 {
    margin: 0;
    font-size: 1.05rem;
  }
  .role {
    padding: 0.15rem 0.6rem;
    border-radius: 1rem;
    background: var(--sunken);
    color: var(--ink-2);
    font-size: 0.8rem;
    font-weight: 600;
    white-space: nowrap;
  }
  .leader .role {
    background: var(--accent);
    color: var(--accent-ink);
  }
  .states {
    margin: 0.35rem 0 0.75rem;
  }
  .states p {
    display: flex;
    gap: 0.4rem;
    margin: 0;
  }
  .states :global(svg) {
    margin-top: 0.12rem;
    color: var(--good);
  }
  .states small {
    margin-left: 1.45rem;
  }
  .wrong,
  .stops {
    font-weight: 600;
  }
  li .wrong :global(svg) {
    color: var(--edge);
  }
  .stops {
    color: var(--bad);
  }
  dl {
    display: grid;
    align-content: start;
    gap: 0.3rem;
    margin: 0;
    padding-top: 0.75rem;
    border-top: 1px solid var(--line);
  }
  dl div {
    display: flex;
    justify-content: space-between;
    gap: 0.5rem;
  }
  dt {
    color: var(--ink-2);
  }
  dd {
    margin: 0;
    font-variant-numeric: tabular-nums;
    text-align: right;
    overflow-wrap: anywhere;
  }
  .next {
    margin-top: 0.75rem;
    padding-top: 0.75rem;
    border-top: 1px solid var(--line);
  }
  .changes {
    display: flex;
    flex-wrap: wrap;
    align-items: end;
    gap: 0.4rem;
    margin-top: 0.9rem;
  }
  button {
    padding: 0.3rem 0.6rem;
    font-size: 0.8125rem;
  }
</style>
