<!-- All nodes with their roles, also those that do not answer. It needs no leader. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { inOrder, isLeadersView, rabbitmqName, roleOf } from '../lib/cluster';
  import { loadCluster } from '../lib/cluster-requests';
  import { bytes, count, duration } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import { isOwn, type Member, type Node } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Icon from './Icon.svelte';
  import MemberRole from './MemberRole.svelte';
  import MemberState from './MemberState.svelte';

  const cluster = live(loadCluster);
  const nodes = live(async (signal) => (await get<Member[]>('/nodes', signal)).filter(isOwn));
  const measured = $derived(nodes.error ? [] : (nodes.data ?? []));
  const versionOf = (node: Node | undefined) =>
    node?.applications.find(({ name }) => name === 'troika')?.version;
</script>

{#snippet resources(node: Node | undefined, version: string | null | undefined)}
  <td class={['number', { alarm: node?.mem_alarm }]}>
    {node ? t('memory.of', { used: bytes(node.mem_used), limit: bytes(node.mem_limit) }) : '–'}
  </td>
  <td
    class={['number', { alarm: node?.disk_free_alarm }]}
    title={node && t('disk.free', { free: bytes(node.disk_free), limit: bytes(node.disk_free_limit) })}
  >
    {bytes(node?.disk_free)}
  </td>
  <td class="number" title={node && t('files.of', { used: node.fd_used, limit: node.fd_total })}>
    {count(node?.fd_used)}
  </td>
  <td class="number">{duration(node?.uptime, 1)}</td>
  <td class="number">{version ?? '–'}</td>
{/snippet}

{#if cluster.data || (cluster.data === null && measured.length > 0)}
  <section class={['scroll', { stale: cluster.isStale }]} aria-label={t('nodes')} {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('nodes.node')}</th>
          {#if cluster.data}<th scope="col">{t('nodes.role')}</th>{/if}
          <th scope="col">{t('state')}</th>
          {#if cluster.data}<th scope="col" class="number">{t('member.lag')}</th>{/if}
          <th scope="col" class="number">{t('memory')}</th>
          <th scope="col" class="number">{t('nodes.disk')}</th>
          <th scope="col" class="number">{t('files')}</th>
          <th scope="col" class="number">{t('running')}</th>
          <th scope="col" class="number">{t('version')}</th>
        </tr>
      </thead>
      <tbody>
        {#if cluster.data}
          {const { status, time } = $derived(cluster.data)}
          {#each inOrder(status.members) as member (member.number)}
            {const node = $derived(measured.find(({ name }) => name === rabbitmqName(member.name)))}
            <tr class={{ absent: !member.is_connected }}>
              <th scope="row"><a class="name" href={to(['cluster'])}>{member.name}</a></th>
              <td><MemberRole role={roleOf(status, member)} /></td>
              <td><MemberState {status} {time} {member} /></td>
              <td class="number">{count(isLeadersView(status) ? member.lag_entries : null)}</td>
              {@render resources(member.is_connected ? node : undefined, member.version)}
            </tr>
          {/each}
        {:else}
          {#each measured as node (node.name)}
            {const alarm = $derived(
              node.mem_alarm ? 'memory' : node.disk_free_alarm ? 'disk' : node.being_drained && 'suspended',
            )}
            <tr>
              <th scope="row"><a href={to(['cluster'])}>{t('node')}</a></th>
              <td class={['single', { alarm }]}>
                <Icon name={alarm ? 'warning' : 'check'} />
                {t(alarm ? `member.alarm.${alarm}` : 'state.running')}
              </td>
              {@render resources(node, versionOf(node))}
            </tr>
          {/each}
        {/if}
      </tbody>
    </table>
  </section>
{/if}

<style>
  section {
    margin-bottom: 1rem;
  }
  th,
  td {
    padding-block: 0.4rem;
  }
  tr.absent {
    background: var(--bad-ground);
  }
  .alarm {
    color: var(--bad);
    font-weight: 600;
  }
  .single:not(.alarm) :global(svg) {
    color: var(--good);
  }
  .stale {
    filter: grayscale(1);
  }
</style>
