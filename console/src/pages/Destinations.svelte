<!-- Queues, exchanges, topics and groups of all protocols in one table. -->
<script lang="ts">
  import { get, path } from '../lib/api';
  import { retains } from '../lib/backlog';
  import { age, count, rate } from '../lib/format';
  import { Listing, type Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { type Destination, type Kind, pageOf, typeOf } from '../lib/objects';
  import { noneOf, ownVhosts } from '../lib/rights';
  import { change, route, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Declare from '../parts/Declare.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import KindMark from '../parts/KindMark.svelte';
  import NameFilter from '../parts/NameFilter.svelte';
  import Pager from '../parts/Pager.svelte';
  import SortHeader from '../parts/SortHeader.svelte';
  import Title from '../parts/Title.svelte';
  import VhostFilter from '../parts/VhostFilter.svelte';

  const KINDS: readonly Kind[] = ['queue', 'stream', 'subscription', 'exchange', 'topic', 'group'];
  const list = new Listing('name');
  const kind = $derived(route.query.get('kind') ?? '');
  const vhost = $derived(route.query.get('vhost') ?? '');
  const hasBuiltIn = $derived(route.query.get('built_in') === 'true');
  let isDeclaring = $state(false);

  const vhosts = live((signal) => ownVhosts(signal));
  const configurable = live((signal) => ownVhosts(signal, 'configure'));
  const rows = live((signal) => {
    const within = vhost ? path(vhost) : '';
    const parameters = list.parameters({ kind, built_in: String(hasBuiltIn) });
    return get<Page<Destination>>(`/troika/destinations${within}?${parameters}`, signal);
  });
  const hasVhosts = $derived((vhosts.data?.length ?? 0) > 1);
</script>

<Title title={t('page.destinations')}>
  {#snippet actions()}
    {#if configurable.data?.length}<button class="primary" onclick={() => (isDeclaring = true)}>
        <Icon name="plus" />
        {t('declare')}
      </button>{/if}
  {/snippet}
</Title>

<div class="tools">
  <NameFilter />
  <VhostFilter vhosts={vhosts.data} />
  <div class="tabs" role="group" aria-label={t('kind')}>
    {#each ['', ...KINDS] as one (one)}
      <button
        type="button"
        aria-pressed={kind === one}
        onclick={() => change({ kind: one, page: undefined })}
      >
        {one === '' ? t('kind.all') : t(`kinds.${one as Kind}`)}
      </button>
    {/each}
  </div>
  <label class="check">
    <input
      type="checkbox"
      checked={hasBuiltIn}
      onchange={() => change({ built_in: hasBuiltIn ? undefined : 'true', page: undefined })}
    />
    {t('built_in')}
  </label>
</div>

<Failure error={rows.error} />
{#if rows.data}
  {#if rows.data.items.length === 0}
    <p class="empty">
      {rows.data.total_count === 0 ? noneOf('destinations.empty') : t('filter.empty')}
    </p>
  {:else}
    <div class="scroll" style:--name-width="16rem" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <SortHeader {list} field="name" label={t('name')} />
            {#if hasVhosts}<SortHeader {list} field="vhost" label={t('vhost')} />{/if}
            <SortHeader {list} field="kind" label={t('type')} />
            <SortHeader {list} field="messages_ready" label={t('ready')} isNumber />
            <SortHeader {list} field="messages_unacknowledged" label={t('unacknowledged')} isNumber />
            <SortHeader {list} field="lag" label={t('lag')} isNumber />
            <SortHeader {list} field="oldest_age_seconds" label={t('oldest.short')} isNumber />
            <SortHeader {list} field="consumers" label={t('consumers')} isNumber />
            <SortHeader {list} field="in_rate" label={t('rate.in')} isNumber />
            <SortHeader {list} field="out_rate" label={t('rate.out')} isNumber />
          </tr>
        </thead>
        <tbody>
          {#each rows.data.items as row, at (at)}
            <tr>
              <th scope="row">
                <span class="marked">
                  <KindMark kind={row.kind} />
                  <a class="name" href={to(pageOf(row))}>{row.name || t('exchange.default')}</a>
                  {#if row.paused}<span class="badge">{t('paused')}</span>{/if}
                </span>
              </th>
              {#if hasVhosts}<td class="name">{row.vhost}</td>{/if}
              <td class="type">{typeOf(row)}</td>
              {#if retains(row) && row.messages !== undefined}
                <td class="number none">{t('retained.count', { count: row.messages })}</td>
              {:else}
                <td class="number">{count(row.messages_ready ?? row.messages)}</td>
              {/if}
              <td class="number">{count(row.messages_unacknowledged)}</td>
              <td class="number">{count(row.lag)}</td>
              <td class="number">{age(row.oldest_age_seconds)}</td>
              <td class="number">{count(row.consumers)}</td>
              <td class="number">{rate(row.in_rate)}</td>
              <td class="number">{rate(row.out_rate)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    <Pager page={rows.data} />
  {/if}
{/if}

{#if isDeclaring}
  <Declare vhosts={configurable.data?.map(({ name }) => name) ?? []} onclose={() => (isDeclaring = false)} />
{/if}

<style>
  .type {
    color: var(--ink-2);
    white-space: nowrap;
  }
</style>
