<!-- The parts of one node's disk, as a bar and in figures. -->
<script lang="ts">
  import type { NodeDisk } from '../lib/answers';
  import { bytes } from '../lib/format';
  import { t } from '../lib/words.svelte';
  import Icon from './Icon.svelte';

  const PARTS = [
    ['live', 'var(--series-in)'],
    ['garbage', 'var(--warning)'],
    ['reserve', 'var(--series-out)'],
    ['kept', 'var(--series-ack)'],
    ['index', 'var(--ink-2)'],
    ['other', 'var(--line-strong)'],
    ['free', 'var(--ground)'],
  ] as const;

  const { node }: { node: NodeDisk } = $props();
  const disk = $derived(node.disk);
  const condition = $derived(
    disk?.state === 'ok' && disk.slows_publishers ? 'slows' : (disk?.state ?? 'unknown'),
  );
</script>

<section class="panel">
  <h2 class="name">{node.name ?? t('node')}</h2>
  <p data-condition={condition}>
    <Icon name={condition === 'ok' ? 'check' : 'warning'} />
    {t(`disk.state.${condition}`)}
  </p>
  {#if disk}
    <div class="parts" aria-hidden="true">
      {#each PARTS as [part, colour] (part)}
        <span style:flex-grow={disk[`${part}_bytes`]} style:background={colour}></span>
      {/each}
    </div>
    <dl>
      {#each PARTS as [part, colour] (part)}
        <div>
          <dt><span style:background={colour}></span>{t(`disk.part.${part}`)}</dt>
          <dd class="number">{bytes(disk[`${part}_bytes`])}</dd>
        </div>
      {/each}
    </dl>
    <small>
      {t('disk.limits', {
        total: bytes(disk.total_bytes),
        warning: bytes(disk.warning_free_bytes),
        alarm: bytes(disk.alarm_free_bytes),
      })}
    </small>
  {/if}
</section>

<style>
  section,
  h2,
  dd {
    margin: 0;
  }
  p {
    margin: 0.25rem 0 0.75rem;
  }
  p :global(svg) {
    color: var(--warning);
  }
  p[data-condition='ok'] :global(svg) {
    color: var(--good);
  }
  p[data-condition='alarm'],
  p[data-condition='alarm'] :global(svg) {
    color: var(--bad);
    font-weight: 600;
  }
  .parts {
    display: flex;
    height: 1.1rem;
    overflow: hidden;
    border: 1px solid var(--line-strong);
    border-radius: 0.3rem;
  }
  dl {
    columns: 15rem;
    gap: 2.5rem;
    margin: 0.75rem 0;
  }
  dl div {
    display: flex;
    justify-content: space-between;
    gap: 1rem;
    padding: 0.15rem 0;
    break-inside: avoid;
  }
  dt span {
    display: inline-block;
    width: 0.75rem;
    height: 0.75rem;
    margin-right: 0.5rem;
    border: 1px solid var(--line-strong);
    border-radius: 3px;
  }
  small {
    color: var(--ink-2);
  }
</style>
