<!-- A command, or the text of a file, to copy. -->
<script lang="ts">
  import Copy from './Copy.svelte';

  const { text }: { text: string } = $props();
</script>

<div>
  <pre class="name">{text.trimEnd()}</pre>
  <Copy {text} />
</div>

<style>
  div {
    display: flex;
    align-items: start;
    max-width: 46rem;
    padding: 0.3rem;
    border-radius: 8px;
    background: var(--sunken);
  }
  pre {
    flex: 1;
    padding: 0.35rem 0.6rem;
    white-space: pre-wrap;
  }
</style>
