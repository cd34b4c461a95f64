<!-- The ways of messages through a virtual host. The server chooses the busiest objects, and folds the others. -->
<script lang="ts">
  import type { FlowGraph, FlowNode } from '../lib/answers';
  import { get, path } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import { noneOf, ownVhosts } from '../lib/rights';
  import { change, route, to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Loading from '../parts/Loading.svelte';
  import NameFilter from '../parts/NameFilter.svelte';
  import Title from '../parts/Title.svelte';
  import FlowPicture from './topology/FlowPicture.svelte';
  import { linkOf, titleOf } from './topology/labels';

  /** Single nodes in a column. */
  const LIMITS = ['14', '40', '100'];
  /** The server has counted publishers by then. */
  const MEASURING_MS = 1200;

  const given = (key: string) => route.query.get(key) ?? '';
  const vhosts = live(async (signal) => (await ownVhosts(signal)).map(({ name }) => name));
  const vhost = $derived(given('vhost') || (vhosts.data?.includes('/') ? '/' : vhosts.data?.[0]));
  const name = $derived(given('name'));
  /** A search takes the place of the focus. */
  const focus = $derived(name ? '' : given('focus'));
  const limit = $derived(given('limit') || LIMITS[0]!);
  const graph = live(async (signal) => {
    const query = new URLSearchParams({ name, focus, limit });
    return vhost === undefined
      ? undefined
      : get<FlowGraph>(`/troika/topology${path(vhost)}?${query}`, signal);
  });
  const chosen = $derived(graph.data?.nodes.find(({ id }) => id === focus));

  $effect(() => {
    if (!graph.data?.is_measuring) return;
    const timer = setTimeout(graph.reload, MEASURING_MS);
    return () => clearTimeout(timer);
  });

  /** A card leads to its neighbourhood, and there to its page. A folded one unfolds. */
  function hrefOf(node: FlowNode): string {
    const kept = { vhost: given('vhost'), limit: given('limit') };
    if (!node.folded)
      return node === chosen ? linkOf(vhost!, node) : to(['topology'], { ...kept, focus: node.id });
    if (node.name) return to(['topology'], { ...kept, name: node.name });
    const more = LIMITS.find((one) => Number(one) > Number(limit));
    if (more) return to(['topology'], { ...kept, name, focus, limit: more });
    return node.column === 1 || node.column === 2 ? to(['queues'], { vhost, name }) : to(['connections']);
  }
</script>

<Title title={t('page.topology')} />

<div class="tools">
  <NameFilter label={t('topology.search')} />
  {#if vhosts.data && vhosts.data.length > 1}
    <select
      value={vhost}
      aria-label={t('vhost')}
      onchange={(event) => change({ vhost: event.currentTarget.value, focus: undefined })}
    >
      {#each vhosts.data as one (one)}<option value={one}>{one}</option>{/each}
    </select>
  {/if}
  <select
    value={limit}
    aria-label={t('topology.size')}
    onchange={(event) => change({ limit: event.currentTarget.value })}
  >
    {#each LIMITS as one (one)}<option value={one}>
        {t('topology.limit', { count: Number(one) })}
      </option>{/each}
  </select>
  {#if focus || name}
    <div class="chosen">
      {#if chosen && vhost}
        <a class="button name" href={linkOf(vhost, chosen)}>
          {t('topology.open', { name: titleOf(chosen) })}
        </a>
      {/if}
      <a class="button" href={to(['topology'], { vhost: given('vhost') })}>{t('topology.all')}</a>
    </div>
  {/if}
</div>

<Failure error={graph.error ?? vhosts.error} />
{#if graph.data?.nodes.length === 0 || vhosts.data?.length === 0}
  <p class="empty">{name ? t('filter.empty') : focus ? t('topology.gone') : noneOf('destinations.empty')}</p>
{:else if !graph.data && !graph.error && !vhosts.error}
  <Loading />
{:else if graph.data}
  <section>
    <FlowPicture graph={graph.data} {focus} {hrefOf} />
    <ul class="legend plain">
      <li><span class="line flowing"></span>{t('topology.legend.flowing')}</li>
      <li><span class="line"></span>{t('topology.legend.idle')}</li>
      <li><span class="line alternate"></span>{t('topology.legend.alternate')}</li>
      <li><span class="line dead"></span>{t('page.dead_letters')}</li>
      <li><span class="backlog">42</span>{t('chart.backlog')}</li>
      <li class="help">{t('topology.help')}</li>
    </ul>
    {#if graph.data.is_measuring}<small>{t('topology.measuring')}</small>{/if}
    {#if graph.data.is_estimate}<small>{t('topology.estimate')}</small>{/if}
    {#if graph.data.more_edges > 0}<small>{t('topology.more', { count: graph.data.more_edges })}</small>{/if}
  </section>
{/if}

<style>
  .chosen {
    display: flex;
    flex-wrap: wrap;
    gap: 0.5rem;
    margin-left: auto;
  }
  .legend {
    display: flex;
    flex-wrap: wrap;
    gap: 0 1.25rem;
    margin-top: 0.4rem;
    color: var(--ink-2);
    font-size: 0.8rem;
  }
  .legend span {
    display: inline-block;
    margin-right: 0.4rem;
  }
  .line {
    width: 1.4rem;
    border-top: 1px solid;
    vertical-align: middle;
  }
  .flowing {
    border-top: 3px dotted var(--accent);
  }
  .alternate {
    border-top: 2px dashed var(--warning);
  }
  .dead {
    border-top: 1px dashed var(--bad);
  }
  .backlog {
    padding: 0 0.3rem;
    border-radius: 4px;
    background: var(--warning-ground);
    color: var(--series-wait);
    font-weight: 600;
  }
  .help {
    margin-left: auto;
  }
</style>
