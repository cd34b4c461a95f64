<!-- The old and new values of an object. -->
<script lang="ts">
  import type { FieldChange } from '../lib/answers';

  const { fields }: { fields: FieldChange[] } = $props();
  const shown = (value: unknown) => (value === null ? '–' : JSON.stringify(value));
</script>

{#each fields as change, at (at)}
  <div class="name"><code>{change.field}: {shown(change.old)} → {shown(change.new)}</code></div>
{/each}
