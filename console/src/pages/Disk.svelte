<!-- What the disk of each node holds, and whose messages take the most space. It needs no leader. -->
<script lang="ts">
  import type { DiskReport } from '../lib/answers';
  import { get } from '../lib/api';
  import { diagnose, isOfDisk } from '../lib/diagnosis';
  import { bytes } from '../lib/format';
  import { live, polled } from '../lib/live.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import DiskParts from '../parts/DiskParts.svelte';
  import Failure from '../parts/Failure.svelte';
  import Loading from '../parts/Loading.svelte';
  import Name from '../parts/Name.svelte';
  import Owners from '../parts/Owners.svelte';
  import Problem from '../parts/Problem.svelte';
  import Title from '../parts/Title.svelte';
  import Warnings from '../parts/Warnings.svelte';

  const PAUSE_MS = 5000;

  let warnings = $state.raw<string[]>([]);
  const report = polled(
    (signal) => get<DiskReport>('/troika/disk', signal, (texts) => (warnings = texts)),
    PAUSE_MS,
  );
  const diagnosis = live(diagnose);
  const findings = $derived(diagnosis.error ? [] : (diagnosis.data?.findings.filter(isOfDisk) ?? []));
</script>

<Title title={t('disk')} />

<Failure error={report.error} />
{#each findings as finding, at (at)}
  <div class={['verdict', finding.code === 'disk_alarm' ? 'critical' : 'warning']}><Problem {finding} /></div>
{/each}

{#if report.data}
  <div class="nodes">
    {#each report.data.nodes as node, at (at)}<DiskParts {node} />{/each}
  </div>

  <section>
    <h2>{t('vhosts')}</h2>
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('name')}</th><th scope="col" class="number">{t('size')}</th><th
              scope="col"
              class="number"
            >
              {t('disk.vhost.limit')}
            </th><th scope="col">{t('state')}</th>
          </tr>
        </thead>
        <tbody>
          {#each report.data.vhosts ?? [] as vhost (vhost.name)}
            <tr>
              <td><Name text={vhost.name} /></td><td class="number">{bytes(vhost.bytes)}</td><td
                class="number"
              >
                {vhost.limit_bytes == null ? t('unlimited') : bytes(vhost.limit_bytes)}
              </td><td>{t(vhost.is_full ? 'disk.vhost.full' : 'disk.vhost.ok')}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </section>

  <section>
    <h2>{t('disk.owners')}</h2>
    <Warnings {warnings} />
    {#if report.data.owners.length === 0}
      <p class="none">{t('top.none')}</p>
    {:else}
      <p>{t('disk.owners.about')}</p>
      <Owners owners={report.data.owners} />
    {/if}
  </section>
{:else if !report.error}
  <Loading />
{/if}

<style>
  .nodes {
    display: grid;
    grid-template-columns: repeat(auto-fit, minmax(min(18rem, 100%), 1fr));
    gap: 1rem;
    margin-bottom: 1.75rem;
  }
</style>
