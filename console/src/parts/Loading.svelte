<!-- For an answer that takes seconds with many queues. A quick one is not announced. -->
<script lang="ts">
  import { t } from '../lib/words.svelte';

  const DELAY_MS = 500;
  let isLate = $state(false);

  $effect(() => {
    const timer = setTimeout(() => (isLate = true), DELAY_MS);
    return () => clearTimeout(timer);
  });
</script>

{#if isLate}<p class="none">{t('loading')}</p>{/if}
