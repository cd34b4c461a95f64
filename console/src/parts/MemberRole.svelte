<!-- What a member of the cluster does. -->
<script lang="ts">
  import type { Role } from '../lib/cluster';
  import { t } from '../lib/words.svelte';

  const { role }: { role: Role } = $props();
</script>

<span class={{ leader: role === 'leader' }}>{t(`role.${role}`)}</span>

<style>
  span {
    padding: 0.15rem 0.6rem;
    border-radius: 1rem;
    background: var(--sunken);
    color: var(--ink-2);
    font-size: 0.8rem;
    font-weight: 600;
    white-space: nowrap;
  }
  .leader {
    background: var(--accent);
    color: var(--accent-ink);
  }
</style>
