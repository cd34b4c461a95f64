<!-- Who holds the memory of the server that leads. -->
<script lang="ts">
  import type { HeldMemory, MemoryHolders } from '../lib/answers';
  import { get } from '../lib/api';
  import { bytes } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Gauge from '../parts/Gauge.svelte';
  import Holders from '../parts/Holders.svelte';
  import Loading from '../parts/Loading.svelte';
  import Name from '../parts/Name.svelte';
  import Title from '../parts/Title.svelte';

  const PAUSE_MS = 5000;
  const KINDS = ['connections', 'uploads', 'output', 'consumers', 'stored', 'messages'] as const;

  const report = polled((signal) => get<MemoryHolders>('/troika/memory', signal), PAUSE_MS);

  function translated(row: HeldMemory): HeldMemory {
    const kind = KINDS.find((one) => one === row.name);
    return kind ? { ...row, name: t(`memory.kind.${kind}`) } : row;
  }
</script>

<Title title={t('memory')} />

<Failure error={report.error} />
{#if report.data}
  {const { process_bytes: used, limit_bytes: limit } = $derived(report.data)}
  {#if used != null && limit != null}
    <section>
      <Gauge
        label={t('memory.process')}
        {used}
        {limit}
        text={t('memory.of', { used: bytes(used), limit: bytes(limit) })}
      />
    </section>
  {/if}
  <section>
    <h2>{t('memory.holders')}</h2>
    <p>{t('memory.holders.about')}</p>
    <div class="holders">
      <Holders label={t('kind')} rows={report.data.kinds.map(translated)} />
      <Holders label={t('user')} rows={report.data.users} />
      <Holders label={t('vhost')} rows={report.data.vhosts} />
    </div>
  </section>
  <section>
    <h2>{t('memory.connections')}</h2>
    {#if report.data.connections.length === 0}
      <p class="none">{t('top.none')}</p>
    {:else}
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('connection')}</th><th scope="col">{t('user')}</th><th
                scope="col"
                class="wide"
              >
                {t('vhost')}
              </th><th scope="col" class="number">{t('size')}</th>
            </tr>
          </thead>
          <tbody>
            {#each report.data.connections as row (row.id)}
              <tr>
                <td>{row.protocol} {row.address}</td><td><Name text={row.user} /></td><td class="name wide">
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
  .holders {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(16rem, 100%), 1fr));
    align-items: start;
    gap: 1rem;
  }
</style>
