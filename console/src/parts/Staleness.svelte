<!-- Says on every page that something on it is out of date, and how old it is. -->
<script lang="ts">
  import { now } from '../lib/clock';
  import { duration, exactTime } from '../lib/format';
  import { staleSince } from '../lib/live.svelte';
  import { t } from '../lib/words.svelte';

  const since = $derived(staleSince());
</script>

{#if since !== undefined}
  <p class="verdict warning" role="note">
    {t('stale', { time: exactTime(since), age: duration(Math.max(now() - since, 0)) })}
  </p>
{/if}

<style>
  p {
    position: sticky;
    top: 0;
    z-index: 1;
  }
</style>
