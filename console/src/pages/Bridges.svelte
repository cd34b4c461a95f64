<!-- Bridges to other brokers, and why one does not forward. -->
<script lang="ts">
  import type { BridgeRow } from '../lib/answers';
  import { get } from '../lib/api';
  import { count } from '../lib/format';
  import { Listing, type Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { to } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import State from '../parts/BridgeState.svelte';
  import EditBridge from '../parts/EditBridge.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import NameFilter from '../parts/NameFilter.svelte';
  import Pager from '../parts/Pager.svelte';
  import SortHeader from '../parts/SortHeader.svelte';
  import Title from '../parts/Title.svelte';

  const COLUMNS = { columns: 'name,vhost,kind,state,reason,forwarded,unconfirmed' };
  const list = new Listing('name');
  const rows = live(async (signal) =>
    session.isPolicymaker
      ? get<Page<BridgeRow>>(`/troika/bridges?${list.parameters(COLUMNS)}`, signal)
      : undefined,
  );
  let isAdding = $state(false);
</script>

<Title title={t('page.bridges')}>
  {#snippet actions()}
    {#if session.isPolicymaker}
      <button class="primary" onclick={() => (isAdding = true)}>
        <Icon name="plus" />
        {t('bridge.add')}
      </button>
    {/if}
  {/snippet}
</Title>
<p class="lead">{t(session.isPolicymaker ? 'bridges.about' : 'bridges.hidden')}</p>

<Failure error={rows.error} />
{#if rows.data}
  <div class="tools"><NameFilter /></div>
  {#if rows.data.items.length === 0}
    <p class="empty">{rows.data.total_count === 0 ? t('bridges.empty') : t('filter.empty')}</p>
  {:else}
    <div class="scroll">
      <table>
        <thead>
          <tr>
            <SortHeader {list} field="name" label={t('name')} />
            <SortHeader {list} field="kind" label={t('kind')} class="wide" />
            <SortHeader {list} field="state" label={t('state')} />
            <SortHeader {list} field="forwarded" label={t('bridge.forwarded')} isNumber class="wide" />
            <SortHeader {list} field="unconfirmed" label={t('bridge.unconfirmed')} isNumber class="wide" />
          </tr>
        </thead>
        <tbody>
          {#each rows.data.items as row, at (at)}
            <tr>
              <th scope="row">
                <a class="name" href={to(['bridges', row.vhost, row.kind, row.name])}>{row.name}</a>
                <small class="name">{row.vhost}</small>
              </th>
              <td class="wide">{t(`bridge.kind.${row.kind}`)}</td>
              <td>
                <State state={row.state} />
                {#if row.reason}<div><small class="name">{row.reason}</small></div>{/if}
              </td>
              <td class="number wide">{count(row.forwarded)}</td>
              <td class="number wide">{count(row.unconfirmed)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    <Pager page={rows.data} />
  {/if}
{/if}

{#if isAdding}<EditBridge onclose={() => (isAdding = false)} />{/if}
