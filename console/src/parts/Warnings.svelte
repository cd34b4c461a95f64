<!-- What an answer lacks, in the server's words: it covers one node, or a node is silent. -->
<script lang="ts">
  import { translated } from '../lib/words.svelte';

  const { warnings }: { warnings: string[] } = $props();
</script>

{#each warnings as text, at (at)}<p class="verdict warning name" role="note">{translated(text)}</p>{/each}

<style>
  p {
    max-width: none;
    margin-bottom: 1rem;
  }
  p::first-letter {
    text-transform: uppercase;
  }
</style>
