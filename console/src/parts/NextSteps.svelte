<!-- What the server advises in its present state. -->
<script lang="ts">
  import type { NextStep } from '../lib/answers';
  import { t } from '../lib/words.svelte';

  const { steps }: { steps: NextStep[] } = $props();
</script>

{#each steps as step (step)}
  {#if step !== 'other'}
    <span>
      {t(`next.${step}`)}
      {#if step === 'force_recover'}<a href={t('manual.recover')} target="_blank">
          {t('cluster.recover')}
        </a>{/if}
    </span>
  {/if}
{/each}

<style>
  span {
    display: block;
  }
  a {
    color: var(--ink);
    text-decoration: underline;
  }
</style>
