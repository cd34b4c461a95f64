<!-- Draws the topology. The cards are lists of links, and the edges a picture behind them. -->
<script lang="ts">
  import type { FlowEdge, FlowGraph, FlowNode } from '../../lib/answers';
  import { rate } from '../../lib/format';
  import { CARD_HEIGHT, layOut, nextCard, waysThrough } from '../../lib/topology';
  import { t } from '../../lib/words.svelte';
  import FlowCard from './FlowCard.svelte';
  import { titleOf } from './labels';

  interface Props {
    graph: FlowGraph;
    /** The id of the node whose neighbourhood it is. */
    focus: string;
    hrefOf: (node: FlowNode) => string;
  }
  const { graph, focus, hrefOf }: Props = $props();
  const HEADINGS = ['origins', 'routers', 'stores', 'destinations'] as const;
  /** With more edges, their labels would cover each other. */
  const LABELS_MAX = 24;
  const TARGETS_MAX = 5;
  const id = $props.id();

  let width = $state(0);
  let place = $state<HTMLElement>();
  /** The ids of the nodes under the pointer, and with the keyboard's focus. */
  let pointed = $state<string | undefined>();
  let entered = $state<string | undefined>();
  let lastEntered = $state<string | undefined>();

  const picture = $derived(layOut(graph, width));
  const cards = $derived(picture.cards.flat());
  const byId = $derived(new Map(graph.nodes.map((node) => [node.id, node])));
  const active = $derived([pointed, entered].find((one) => one !== undefined && byId.has(one)));
  const lit = $derived(active === undefined ? undefined : waysThrough(graph, active));
  const litNodes = $derived(lit && new Set([active, ...[...lit].flatMap(({ from, to }) => [from, to])]));
  const labelled = $derived.by(() => {
    const wires = picture.wires.filter(({ edge }) => (lit ? lit.has(edge) : focus !== ''));
    const labels: { text: string; isKey: boolean; x: number; y: number }[] = [];
    for (const { edge, middle, end, isBack } of wires.length > LABELS_MAX ? [] : wires) {
      const keys = edge.keys.join(' ').trim();
      const isKey = keys !== '' && !isBack;
      const text = keys || (edge.rate ? rate(edge.rate) : '');
      const [x, y] = isKey ? end : middle;
      const covers = labels.some((other) => Math.abs(other.x - x) < 70 && Math.abs(other.y - y) < 17);
      if (text && !covers) labels.push({ text, isKey, x, y });
    }
    return labels;
  });
  /** The picture is one stop of the tab key. */
  const tabStop = $derived([lastEntered, focus].find((one) => byId.has(one ?? '')) ?? cards[0]?.node.id);

  const thickness = ({ rate }: FlowEdge) => (rate ? Math.min(1.5 + Math.log10(1 + rate) * 1.3, 7) : 1.25);
  const idAt = (target: EventTarget | null) =>
    (target as Element).closest<HTMLElement>('[data-id]')?.dataset.id;

  function targetsOf({ id }: FlowNode): string[] {
    const edges = graph.edges.filter(({ from }) => from === id).slice(0, TARGETS_MAX);
    return edges.map(({ to }) => titleOf(byId.get(to)!));
  }

  function move(event: KeyboardEvent) {
    const from = cards.find(({ node }) => node.id === idAt(event.target));
    if (!from || !event.key.startsWith('Arrow') || event.altKey || event.metaKey) return;
    event.preventDefault();
    const next = nextCard(picture.cards, from, event.key);
    const links = [...place!.querySelectorAll<HTMLElement>('[data-id]')];
    links.find((link) => link.dataset.id === next?.node.id)?.focus();
  }

  function enter({ target }: FocusEvent) {
    lastEntered = idAt(target);
    entered = (target as Element).matches(':focus-visible') ? lastEntered : undefined;
  }
</script>

<div class="frame">
  <!-- svelte-ignore a11y_no_static_element_interactions (the events are those of its links) -->
  <div
    class="picture"
    bind:this={place}
    bind:clientWidth={width}
    style:height="{picture.height}px"
    onkeydown={move}
    onfocusin={enter}
    onfocusout={() => (entered = undefined)}
    onpointerover={(event) => (pointed = idAt(event.target))}
    onpointerleave={() => (pointed = undefined)}
  >
    <svg aria-hidden="true">
      <marker
        {id}
        viewBox="0 0 8 8"
        refX="7"
        refY="4"
        markerWidth="9"
        markerHeight="9"
        markerUnits="userSpaceOnUse"
        orient="auto"
      >
        <path d="M0 0L8 4L0 8z" />
      </marker>
      {#each picture.wires as { edge, path, isBack } (`${edge.from}\n${edge.to}`)}
        <g
          class={{
            dead: edge.is_dead_letter,
            alternate: edge.is_alternate,
            flowing: edge.rate,
            dim: lit && !lit.has(edge),
          }}
        >
          <path d={path} stroke-width={thickness(edge)} marker-end={isBack ? `url(#${id})` : undefined} />
          {#if edge.rate}<path
              class="dots"
              d={path}
              stroke-width={Math.max(thickness(edge) - 0.5, 2.5)}
            />{/if}
        </g>
      {/each}
    </svg>
    {#each picture.cards as column, at (at)}
      <h2 id="{id}-{at}" style:left="{picture.lefts[at]}px" style:width="{picture.cardWidth}px">
        {t(`topology.column.${HEADINGS[at]!}`)}
      </h2>
      <ul aria-labelledby="{id}-{at}">
        {#each column as { node, x, y } (node.id)}
          <li
            class={{ dim: litNodes && !litNodes.has(node.id) }}
            style:left="{x}px"
            style:top="{y}px"
            style:width="{picture.cardWidth}px"
            style:height="{CARD_HEIGHT}px"
          >
            <FlowCard
              {node}
              href={hrefOf(node)}
              targets={targetsOf(node)}
              isChosen={node.id === focus}
              isTabStop={node.id === tabStop}
            />
          </li>
        {/each}
      </ul>
    {/each}
    {#each labelled as { text, isKey, x, y }, at (at)}
      <span class={['label', { key: isKey }]} style:left="{x}px" style:top="{y}px">{text}</span>
    {/each}
  </div>
</div>

<style>
  .frame {
    padding: 2.75rem 1.25rem 1rem;
    overflow-x: auto;
    border: 1px solid var(--line);
    border-radius: 10px;
    background: radial-gradient(var(--line) 1px, transparent 1px) 0 0 / 18px 18px var(--ground);
  }
  .picture {
    position: relative;
    min-width: 52rem;
  }
  h2 {
    position: absolute;
    top: -1.9rem;
    margin: 0;
    color: var(--ink-2);
    font-size: 0.8125rem;
    font-weight: 600;
    white-space: nowrap;
  }
  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }
  li {
    position: absolute;
  }
  svg {
    position: absolute;
    width: 100%;
    height: 100%;
    overflow: visible;
    fill: none;
  }
  marker {
    fill: var(--ink-2);
  }
  g {
    stroke: color-mix(in srgb, var(--ink-2) 55%, transparent);
  }
  .flowing {
    stroke: color-mix(in srgb, var(--accent) 34%, transparent);
  }
  .alternate {
    stroke: var(--warning);
    stroke-dasharray: 10 3;
  }
  .dead {
    stroke: var(--bad);
    stroke-dasharray: 4 4;
  }
  .dead:not(.flowing, .dim) {
    opacity: 0.6;
  }
  .dots {
    stroke: var(--accent);
    stroke-dasharray: 0 18;
    stroke-linecap: round;
  }
  .dim {
    opacity: 0.22;
  }
  .label {
    position: absolute;
    padding: 0 0.3rem;
    border: 1px solid var(--line);
    border-radius: 5px;
    background: var(--surface);
    font-size: 0.72rem;
    font-variant-numeric: tabular-nums;
    line-height: 1.25;
    text-align: center;
    white-space: nowrap;
    translate: -50% -50%;
    pointer-events: none;
  }
  .key {
    max-width: 6.5rem;
    overflow: hidden;
    color: var(--ink-2);
    text-overflow: ellipsis;
    translate: calc(-100% - 3px) -50%;
  }
  @media (prefers-reduced-motion: no-preference) {
    /* Few steps, because each one paints the picture anew. */
    .dots {
      animation: flow 1s steps(12) infinite;
    }
  }
  @keyframes flow {
    to {
      stroke-dashoffset: -18;
    }
  }
</style>
