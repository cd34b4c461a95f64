<script lang="ts">
  import type { BridgeState } from '../lib/answers';
  import { t } from '../lib/words.svelte';

  const { state }: { state: BridgeState } = $props();
  const FAILING: BridgeState[] = ['blocked', 'retrying', 'stopped'];
</script>

<span class={{ failing: FAILING.includes(state) }}>{t(`bridge.state.${state}`)}</span>

<style>
  span {
    white-space: nowrap;
  }
  .failing {
    padding: 0.05rem 0.4rem;
    border-radius: 4px;
    background: var(--warning-ground);
    font-weight: 600;
  }
</style>
