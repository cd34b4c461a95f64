<script lang="ts">
  import type { CopyRow } from '../../lib/answers';
  import { bytes } from '../../lib/format';
  import { t } from '../../lib/words.svelte';
  import Gauge from '../../parts/Gauge.svelte';

  const { copy }: { copy: CopyRow } = $props();
</script>

<Gauge
  label={t('cluster.copy', { source: copy.from })}
  used={copy.sent_bytes}
  limit={copy.total_bytes}
  text={t('cluster.copy.of', { sent: bytes(copy.sent_bytes), total: bytes(copy.total_bytes) })}
/>
