<!-- Who holds the memory, on one node at a time. It needs no leader. -->
<script lang="ts">
  import type { HeldMemory, MemoryOfNodes } from '../lib/answers';
  import { get } from '../lib/api';
  import { bytes } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import { change, route } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Gauge from '../parts/Gauge.svelte';
  import Holders from '../parts/Holders.svelte';
  import Loading from '../parts/Loading.svelte';
  import Name from '../parts/Name.svelte';
  import Owners from '../parts/Owners.svelte';
  import Problem from '../parts/Problem.svelte';
  import SilentNodes from '../parts/SilentNodes.svelte';
  import Title from '../parts/Title.svelte';

  const PAUSE_MS = 5000;
  const KINDS = ['connections', 'uploads', 'output', 'consumers', 'stored', 'messages'] as const;

  const report = polled((signal) => get<MemoryOfNodes>('/troika/memory', signal), PAUSE_MS);
  /** A single node lists none. */
  const nodes = $derived(report.data?.nodes ?? []);
  const chosen = $derived(nodes.find(({ name }) => name === route.query.get('node')) ?? nodes[0]);
  const holders = $derived(chosen ?? report.data);

  function translated(row: HeldMemory): HeldMemory {
    const kind = KINDS.find((one) => one === row.name);
    return kind ? { ...row, name: t(`memory.kind.${kind}`) } : row;
  }
</script>

<Title title={t('memory')} />

<Failure error={report.error} />
{#if holders}
  {#if nodes.length > 0}
    <div class="tabs main" role="group" aria-label={t('nodes')}>
      {#each nodes as node (node.name)}
        <button aria-pressed={node === chosen} onclick={() => change({ node: node.name })}>
          {node.is_leader ? t('memory.leader', { name: node.name }) : node.name} · {bytes(node.process_bytes)}
          {#if node.alarm}· {t('member.alarm.memory')}{/if}
        </button>
      {/each}
    </div>
  {/if}
  <SilentNodes nodes={report.data?.silent_nodes ?? []} />
  {const { process_bytes: used, limit_bytes: limit, alarm, queues } = $derived(holders)}
  {#if alarm}<div class="verdict critical"><Problem finding={alarm} /></div>{/if}
  {#if used != null && limit != null}
    <section>
      <Gauge
        label={t('memory.process')}
        {used}
        {limit}
        isAlarm={!!alarm}
        text={t('memory.of', { used: bytes(used), limit: bytes(limit) })}
      />
    </section>
  {/if}
  {#if queues?.length}
    <section>
      <h2>{t('memory.queues')}</h2>
      <p>{t('memory.queues.about')}</p>
      <Owners owners={queues} />
    </section>
  {/if}
  <section>
    <h2>{t('memory.holders')}</h2>
    <p>{t('memory.holders.about')}</p>
    <div class="holders">
      <Holders label={t('kind')} rows={holders.kinds.map(translated)} />
      <Holders label={t('user')} rows={holders.users} />
      <Holders label={t('vhost')} rows={holders.vhosts} />
    </div>
  </section>
  <section>
    <h2>{t('memory.connections')}</h2>
    {#if holders.connections.length === 0}
      <p class="none">{t('top.none')}</p>
    {:else}
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('connection')}</th><th scope="col">{t('user')}</th><th scope="col">
                {t('vhost')}
              </th><th scope="col" class="number">{t('size')}</th>
            </tr>
          </thead>
          <tbody>
            {#each holders.connections as row (row.id)}
              <tr>
                <td>{row.protocol} {row.address || row.id}</td><td><Name text={row.user} /></td><td
                  class="name"
                >
                  {row.vhost ?? '–'}
                </td><td class="number">{bytes(row.bytes)}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    {/if}
  </section>
{:else if !report.error}
  <Loading />
{/if}

<style>
  .tabs {
    flex-wrap: wrap;
  }
  .holders {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(16rem, 100%), 1fr));
    align-items: start;
    gap: 1rem;
  }
</style>
