<!-- Names with the memory that each holds. -->
<script lang="ts">
  import type { HeldMemory } from '../lib/answers';
  import { bytes } from '../lib/format';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Name from './Name.svelte';

  const { label, rows }: { label: string; rows: HeldMemory[] } = $props();
</script>

<div class="scroll" {@attach scrollsByKeys}>
  <table>
    <thead><tr><th scope="col">{label}</th><th scope="col" class="number">{t('size')}</th></tr></thead>
    <tbody>
      {#each rows as row, at (at)}
        <tr>
          <td><Name text={row.name || t('memory.nobody')} /></td><td class="number">{bytes(row.bytes)}</td>
        </tr>
      {:else}
        <tr><td colspan="2">{t('top.none')}</td></tr>
      {/each}
    </tbody>
  </table>
</div>
