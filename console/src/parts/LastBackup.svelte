<!-- One of the figures of the overview: how old the last backup is. -->
<script lang="ts">
  import type { LastBackup } from '../lib/answers';
  import { get } from '../lib/api';
  import { polled } from '../lib/live.svelte';
  import { t } from '../lib/words.svelte';
  import Time from './Time.svelte';

  const PAUSE_MS = 30_000;

  const backup = polled(
    async (signal) => (await get<LastBackup | undefined>('/troika/backup', signal)) ?? null,
    PAUSE_MS,
  );
</script>

{#if backup.data !== undefined}
  <div>
    <dt>{t('backup.last')}</dt>
    <dd>
      {#if backup.data}<Time at={backup.data.completed_ms} />{:else}{t('backup.none')}{/if}
    </dd>
  </div>
{/if}
