<!-- Names and values as a table: arguments, properties, settings. Values are foreign text. -->
<script lang="ts">
  const { values, none }: { values: Record<string, unknown>; none?: string } = $props();

  function shown(value: unknown): string {
    if (typeof value === 'string') return value;
    // With spaces, a line can end between the items of a table, and need not within a word.
    return JSON.stringify(value, null, 1).replace(/(,)?\n */g, (_, comma) => (comma ? ', ' : ''));
  }
  const entries = $derived(Object.entries(values));
</script>

{#if entries.length === 0}
  {#if none}<p class="none">{none}</p>{/if}
{:else}
  <dl class="values">
    {#each entries as [name, value] (name)}
      <dt>{name}</dt>
      <dd>{shown(value)}</dd>
    {/each}
  </dl>
{/if}
