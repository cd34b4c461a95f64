<!-- Who changed what, and when. -->
<script lang="ts">
  import type { AuditRow as Change } from '../../lib/answers';
  import { get, path } from '../../lib/api';
  import { Listing, type Page } from '../../lib/listing';
  import { live } from '../../lib/live.svelte';
  import { ownVhosts } from '../../lib/rights';
  import { route } from '../../lib/route.svelte';
  import { scrollsByKeys } from '../../lib/scrolling';
  import { t, translated } from '../../lib/words.svelte';
  import Failure from '../../parts/Failure.svelte';
  import NameFilter from '../../parts/NameFilter.svelte';
  import Pager from '../../parts/Pager.svelte';
  import Time from '../../parts/Time.svelte';
  import VhostFilter from '../../parts/VhostFilter.svelte';
  import Warnings from '../../parts/Warnings.svelte';

  const list = new Listing('-time');
  /** Some protocols create what a client uses. */
  const byNobody = ({ way }: Change) => {
    if (way === 'broker') return 'change.broker';
    return way === 'operator' ? 'change.operator' : 'change.first_use';
  };
  const vhosts = live((signal) => ownVhosts(signal));
  const vhost = $derived(route.query.get('vhost'));
  const url = $derived(`/troika/changes${vhost ? path(vhost) : ''}`);
  let warnings = $state.raw<string[]>([]);
  const changes = live((signal) =>
    get<Page<Change>>(`${url}?${list.parameters()}`, signal, (texts) => (warnings = texts)),
  );
</script>

<p class="none">{t('changes.about')}</p>
<div class="tools"><NameFilter /><VhostFilter vhosts={vhosts.data} /></div>
<Failure error={changes.error} />
<Warnings {warnings} />
{#if changes.data?.items.length === 0}
  <p class="empty">{changes.data.total_count === 0 ? t('changes.none') : t('filter.empty')}</p>
{:else if changes.data}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('change.when')}</th>
          <th scope="col">{t('change.who')}</th>
          <th scope="col">{t('change.what')}</th>
          <th scope="col">{t('vhost')}</th>
        </tr>
      </thead>
      <tbody>
        {#each changes.data.items as change, at (at)}
          <tr>
            <td class="number when"><Time at={Date.parse(change.time)} /></td>
            <td class="name">
              <span class="name">{change.user ?? t(byNobody(change))}</span>
              {#if change.backend}({change.backend}){/if}
              <small class="name">{[change.way, change.address].filter(Boolean).join(' · ')}</small>
            </td>
            <th scope="row">
              {translated(change.action)}
              <span class="name">{change.name}</span>
              {#if change.messages}({t('change.messages', { count: change.messages })}){/if}
              {#if change.value}<small class="name">{JSON.stringify(change.value)}</small>{/if}
              {#if change.refused}
                <small class="refused">
                  {t('change.refused')} <span class="name">{translated(change.refused)}</span>
                </small>
              {/if}
            </th>
            <td class="name">{change.vhost ?? '–'}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
  <Pager page={changes.data} />
{/if}

<style>
  .when {
    text-align: left;
  }
  th {
    font-weight: 400;
  }
  th .name {
    font-weight: 600;
  }
  th small.name {
    font-weight: 400;
  }
  .refused,
  .refused .name {
    color: var(--bad);
    font-weight: 400;
  }
</style>
