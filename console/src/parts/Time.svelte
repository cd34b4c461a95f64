<!-- A relative time, with the exact one on hover. -->
<script lang="ts">
  import { now } from '../lib/clock';
  import { ago, exactTime } from '../lib/format';

  const { at }: { at: number | null | undefined } = $props();
</script>

<time datetime={at == null ? undefined : new Date(at).toISOString()} title={exactTime(at)}>
  {ago(at, now())}
</time>
