<!-- Bridges to other brokers, and why one does not forward. -->
<script lang="ts">
  import type { BridgeRow } from '../lib/answers';
  import { get } from '../lib/api';
  import { count, rate } from '../lib/format';
  import { Listing, type Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { noneOf } from '../lib/rights';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import BridgeEnd from '../parts/BridgeEnd.svelte';
  import BridgeFault from '../parts/BridgeFault.svelte';
  import State from '../parts/BridgeState.svelte';
  import EditBridge from '../parts/EditBridge.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import NameFilter from '../parts/NameFilter.svelte';
  import Pager from '../parts/Pager.svelte';
  import SortHeader from '../parts/SortHeader.svelte';
  import Title from '../parts/Title.svelte';

  const list = new Listing('name');
  const rows = live((signal) => get<Page<BridgeRow>>(`/troika/bridges?${list.parameters()}`, signal));
  let isAdding = $state(false);
</script>

<Title title={t('page.bridges')}>
  {#snippet actions()}
    <button class="primary" onclick={() => (isAdding = true)}>
      <Icon name="plus" />
      {t('bridge.add')}
    </button>
  {/snippet}
</Title>
<p class="lead">{t('bridges.about')}</p>

<Failure error={rows.error} />
{#if rows.data}
  <div class="tools"><NameFilter /></div>
  {#if rows.data.items.length === 0}
    <p class="empty">{rows.data.total_count === 0 ? noneOf('bridges.empty') : t('filter.empty')}</p>
  {:else}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <SortHeader {list} field="name" label={t('name')} />
            <th scope="col">{t('bridge.source')}</th>
            <th scope="col">{t('bridge.target')}</th>
            <SortHeader {list} field="state" label={t('state')} />
            <SortHeader {list} field="rate" label={t('bridge.rate')} isNumber />
            <SortHeader {list} field="forwarded" label={t('bridge.forwarded')} isNumber />
            <SortHeader {list} field="unconfirmed" label={t('bridge.unconfirmed')} isNumber />
          </tr>
        </thead>
        <tbody>
          {#each rows.data.items as row, at (at)}
            <tr>
              <th scope="row">
                <a class="name" href={to(['bridges', row.vhost, row.kind, row.name])}>{row.name}</a>
                <small>{t(`bridge.kind.${row.kind}`)} · <span class="name">{row.vhost}</span></small>
              </th>
              {#if row.links[0]}
                <td><BridgeEnd end={row.links[0].source} /></td>
                <td>
                  <BridgeEnd end={row.links[0].target} />
                  {#if row.links.length > 1}<small>
                      {t('bridge.links.more', { count: row.links.length - 1 })}
                    </small>{/if}
                </td>
              {:else}
                <td class="none" colspan="2">{t(`bridge.idle.${row.kind}`)}</td>
              {/if}
              <td><State state={row.state} /><BridgeFault of={row} /></td>
              <td class="number">{rate(row.rate)}</td>
              <td class="number">{count(row.forwarded)}</td>
              <td class="number">{count(row.unconfirmed)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    <Pager page={rows.data} />
  {/if}
{/if}

{#if isAdding}<EditBridge onclose={() => (isAdding = false)} />{/if}
