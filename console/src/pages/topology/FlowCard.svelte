<!-- One node of the topology: what it is, how busy, and what waits there. -->
<script lang="ts">
  import type { FlowNode } from '../../lib/answers';
  import { rate, short } from '../../lib/format';
  import { t } from '../../lib/words.svelte';
  import Icon, { type IconName } from '../../parts/Icon.svelte';
  import { detailOf, titleOf } from './labels';

  interface Props {
    node: FlowNode;
    href: string;
    /** The names of the nodes that get its messages. */
    targets: string[];
    isChosen: boolean;
    isTabStop: boolean;
  }
  const { node, href, targets, isChosen, isTabStop }: Props = $props();
  const isClient = $derived(node.kind === 'publisher' || node.kind === 'consumer');
  const icon = $derived<IconName>(
    node.kind === 'publisher' || node.kind === 'consumer' ? 'connection' : node.kind,
  );
  const trouble = $derived(
    ['blocked', 'retrying', 'stopped', 'paused'].includes(node.state ?? '') ? node.state : null,
  );
  /** The messages of one second are on their way. */
  const waits = $derived(node.kind !== 'stream' && (node.backlog ?? 0) > node.rate);
</script>

<a
  {href}
  class={{ folded: node.folded, chosen: isChosen, client: isClient, trouble }}
  data-kind={node.kind}
  data-id={node.id}
  title={node.folded ? undefined : node.name}
  tabindex={isTabStop ? 0 : -1}
>
  <span class="mark">
    <Icon
      name={icon}
      label={t(
        node.kind === 'publisher' || node.kind === 'consumer'
          ? `topology.kind.${node.kind}`
          : `kind.${node.kind}`,
      )}
    />
  </span>
  <span class="title name">{titleOf(node)}</span>
  <span class="facts">
    <span class="detail name">{detailOf(node)}</span>
    {#if trouble}
      <strong class="state">{t(`bridge.state.${trouble}`)}</strong>
    {:else}
      {#if waits}
        <strong class="backlog" title={t(node.kind === 'group' ? 'lag' : 'chart.backlog')}>
          <span class="hidden">{t('chart.backlog')}</span>
          {short(node.backlog)}
        </strong>
      {/if}
      <span class={['number', { flowing: node.rate > 0 }]}>
        {node.rate < 10_000 ? rate(node.rate) : `${short(node.rate)}/s`}
      </span>
    {/if}
  </span>
  {#if targets.length > 0}<span class="hidden">{t('topology.to', { names: targets.join(', ') })}</span>{/if}
</a>

<style>
  a {
    --tint: var(--series-in);
    position: relative;
    display: grid;
    grid-template-columns: auto minmax(0, 1fr);
    align-content: center;
    align-items: center;
    column-gap: 0.5rem;
    height: 100%;
    padding: 0 0.55rem 0 0.45rem;
    border: 1px solid var(--line-strong);
    border-radius: 9px;
    background: var(--surface);
    color: var(--ink);
    line-height: 1.3;
    text-decoration: none;
    box-shadow: 0 1px 2px rgb(0 0 0 / 0.06);
  }
  a:hover,
  .chosen {
    border-color: var(--tint);
  }
  .chosen {
    box-shadow: 0 0 0 3px color-mix(in srgb, var(--tint) 28%, transparent);
  }
  /* A stack of cards. */
  .folded {
    box-shadow:
      3px 3px 0 -1px var(--surface),
      3px 3px 0 0 var(--line-strong),
      6px 6px 0 -1px var(--surface),
      6px 6px 0 0 var(--line-strong);
  }
  .client {
    --tint: var(--ink-2);
  }
  [data-kind='exchange'] {
    --tint: var(--series-out);
  }
  [data-kind='topic'],
  [data-kind='group'] {
    --tint: var(--series-ack);
  }
  [data-kind='bridge'] {
    --tint: var(--series-wait);
  }
  .trouble {
    border-color: var(--warning);
    background: var(--warning-ground);
  }
  .mark {
    display: flex;
    grid-row: span 2;
    padding: 0.35rem;
    border-radius: 7px;
    background: color-mix(in srgb, var(--tint) 13%, transparent);
    color: var(--tint);
  }
  .title,
  .detail {
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .title {
    font-size: 0.8125rem;
    font-weight: 600;
  }
  .facts {
    display: flex;
    align-items: baseline;
    gap: 0.35rem;
    color: var(--ink-2);
    font-size: 0.75rem;
    white-space: nowrap;
  }
  .detail {
    flex: 1;
  }
  .flowing,
  .state {
    color: var(--ink);
    font-weight: 550;
  }
  .backlog {
    padding: 0 0.3rem;
    border-radius: 4px;
    background: var(--warning-ground);
    color: var(--series-wait);
    font-variant-numeric: tabular-nums;
    font-weight: 600;
  }
</style>
