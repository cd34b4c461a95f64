<!-- A name that may not fit its line. It breaks behind a separator, and within a word only if it must. -->
<script lang="ts">
  import { printableName } from '../lib/printable';

  const { text }: { text: string } = $props();
  const parts = $derived(printableName(text).split(/(?<=[._/:@])(?=\D)/));
</script>

<span class="name">
  {#each parts as part, at (at)}{#if at > 0}<wbr />{/if}{part}{/each}
</span>
