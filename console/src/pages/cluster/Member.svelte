<!-- One member. Its five parts line up with those of its neighbours. -->
<script lang="ts">
  import {
    type ClusterStatus,
    hasOtherDigest,
    isLeadersView,
    type MemberRow,
    roleOf,
    severityOfMember,
  } from '../../lib/cluster';
  import { bytes, count, duration, milliseconds, offset } from '../../lib/format';
  import { t, translated } from '../../lib/words.svelte';
  import Icon from '../../parts/Icon.svelte';
  import MemberRole from '../../parts/MemberRole.svelte';
  import MemberState from '../../parts/MemberState.svelte';
  import Name from '../../parts/Name.svelte';

  interface Props {
    status: ClusterStatus;
    /** That of the status. */
    time: number;
    member: MemberRow;
    mayChange: boolean;
    onask: (action: 'lead' | 'replace' | 'forget') => void;
  }
  const { status, time, member, mayChange, onask }: Props = $props();
  const id = $props.id();
  const role = $derived(roleOf(status, member));
  const consequence = $derived(member.outlook.if_it_fails);
  const actions = $derived(mayChange ? member.outlook.actions.filter((one) => one !== 'other') : []);
  const isMeasured = $derived(isLeadersView(status) && role !== 'witness');
  /** What the server knows beyond "it is not connected". */
  const detail = $derived(
    member.is_connected ? undefined : member.lag_reason?.replace(/^it is not connected:? ?/, ''),
  );
  const hasCopy = $derived(status.copies.some(({ to }) => to === member.name));
  const lagTime = (ms: number | null) => ((ms ?? 0) < 1000 ? milliseconds(ms) : duration(ms));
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
    <h3 {id} aria-label={member.name}><Name text={member.name} /></h3>
    <MemberRole {role} />
  </header>
  <div class="states">
    <MemberState {status} {time} {member} />
    {#if detail && !hasCopy}<small class="name">{translated(detail)}</small>{/if}
  </div>
  <dl>
    {const lag = $derived(isMeasured ? member.lag_entries : null)}
    {const file = $derived(
      member.file_differs === null ? undefined : member.file_differs ? 'differs' : 'same',
    )}
    {@render fact(t('member.lag'), lag === null ? '–' : t('member.entries', { count: lag }))}
    {#if role === 'learner'}
      {@render fact(t('member.lag.time'), lag === null ? '–' : lagTime(member.lag_ms))}
      {@render fact(t('member.lag.bytes'), lag === null ? '–' : bytes(member.lag_bytes))}
    {/if}
    {@render fact(
      t('member.clock'),
      known(
        member.name === (status.members_seen_by ?? status.name)
          ? t('member.clock.reference')
          : offset(member.clock_offset_ms),
      ),
      member.is_connected && member.outlook.has_wrong_clock,
    )}
    {@render fact(t('member.file'), known(file && t(`member.file.${file}`)), file === 'differs')}
    {@render fact(
      t('member.digest'),
      known(role === 'witness' ? undefined : t(`member.digest.${member.digest}`)),
      member.is_connected && hasOtherDigest(member),
    )}
    {@render fact(t('member.relayed'), known(isMeasured ? count(member.relayed_connections) : undefined))}
    {@render fact(t('version'), member.version ?? '–')}
    {@render fact(t('cluster.machine_version'), count(member.machine_version))}
  </dl>
  <div class={{ next: consequence }}>
    {#if consequence && consequence !== 'other'}
      <small>{t('cluster.failure')}</small>
      <span class={{ stops: consequence === 'stops' }}>{t(`consequence.${consequence}`)}</span>
    {/if}
  </div>
  <div class={{ changes: actions.length > 0 }}>
    {#each actions as action (action)}
      <button class={{ danger: action === 'forget' }} aria-describedby={id} onclick={() => onask(action)}>
        {t(`cluster.${action}`)}
      </button>
    {/each}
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
  h3 {
    margin: 0;
    font-size: 1.05rem;
  }
  .states {
    margin: 0.35rem 0 0.75rem;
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
