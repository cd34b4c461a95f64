<!-- The first ten of a list, without those that have nothing to show. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { rate } from '../lib/format';
  import type { Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { type Destination, pageOf, withVhost } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import KindMark from './KindMark.svelte';

  interface Props {
    title: string;
    /** Kind and order. */
    query: string;
    value: (row: Destination) => string;
    /** Also shows how fast the number of messages grows. */
    hasGrowth?: boolean;
  }
  const { title, query, value, hasGrowth = false }: Props = $props();
  /** Per second. Slower ones are noise. */
  const GROWTH_MIN = 0.5;
  const list = live((signal) =>
    get<Page<Destination>>(`/troika/destinations?${query}&sort_reverse=true&page=1&page_size=10`, signal),
  );
  /** Consumers of a stream take nothing away. */
  const growth = ({ kind, in_rate = 0, out_rate = 0 }: Destination) =>
    kind === 'stream' ? in_rate : in_rate - out_rate;
  const isSomething = (shown: string) => /[1-9]/.test(shown);
  const rows = $derived(list.data?.items.filter((row) => isSomething(value(row))));
</script>

<section class="panel">
  <h3>{title}</h3>
  {#if rows?.length === 0}
    <p class="none">{t('top.none')}</p>
  {/if}
  <ol>
    {#each rows ?? [] as row, at (at)}
      {const name = $derived(withVhost(row.name, row.vhost))}
      <li>
        <KindMark kind={row.kind} />
        <a class="name" href={to(pageOf(row))} title={name}>{name}</a>
        {#if hasGrowth && growth(row) >= GROWTH_MIN}
          <small class="number" title={t('top.growth')}>+{rate(growth(row))}</small>
        {/if}
        <span class="number">{value(row)}</span>
      </li>
    {/each}
  </ol>
</section>

<style>
  section {
    min-width: 0;
  }
  ol {
    margin: 0;
    padding: 0;
    list-style: none;
  }
  li {
    display: flex;
    align-items: center;
    gap: 0.5rem;
    padding: 0.35rem 0;
    border-top: 1px solid var(--line);
  }
  a {
    flex: 1;
    min-width: 0;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  a:not(:hover) {
    color: var(--ink);
    text-decoration: none;
  }
</style>
