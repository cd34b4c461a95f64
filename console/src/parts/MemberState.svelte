<!-- Whether a member of the cluster is well, and if not, why and since when. -->
<script lang="ts">
  import { now } from '../lib/clock';
  import { type ClusterStatus, isLeadersView, type MemberRow, roleOf } from '../lib/cluster';
  import { duration } from '../lib/format';
  import { t, wordOr } from '../lib/words.svelte';
  import Icon from './Icon.svelte';

  /** `time` is that of the status. */
  const { status, time, member }: { status: ClusterStatus; time: number; member: MemberRow } = $props();
  const isUnwell = $derived(!member.is_connected || member.outlook.falls_behind);
  const state = $derived.by(() => {
    if (!member.is_connected) return t('lag.disconnected');
    if (!isLeadersView(status)) return t('member.connected');
    if (member.lag_code) return wordOr(`lag.${member.lag_code}`, member.lag_reason ?? '');
    if (member.is_leader) return t('member.decides');
    return t(roleOf(status, member) === 'witness' ? 'member.votes' : 'member.current');
  });
</script>

<p class={{ wrong: isUnwell, absent: !member.is_connected }}>
  <Icon name={isUnwell ? 'warning' : 'check'} />
  <span>{state}</span>
</p>
{#if member.silent_ms != null}
  <small>{t('member.silent', { time: duration(member.silent_ms + Math.max(now() - time, 0)) })}</small>
{/if}
{#each member.alarms as alarm (alarm)}
  <p class="wrong"><Icon name="warning" /> {wordOr(`member.alarm.${alarm}`, alarm)}</p>
{/each}

<style>
  p {
    display: flex;
    gap: 0.4rem;
    margin: 0;
  }
  p :global(svg) {
    margin-top: 0.12rem;
    color: var(--good);
  }
  .wrong {
    font-weight: 600;
  }
  .wrong :global(svg) {
    color: var(--warning);
  }
  .absent :global(svg) {
    color: var(--bad);
  }
  small {
    margin-left: 1.45rem;
    font-variant-numeric: tabular-nums;
  }
</style>
