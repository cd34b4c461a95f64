<!-- The source or the target of a bridge: its names, and below them its broker. -->
<script lang="ts">
  import type { LinkEndReport } from '../lib/answers';
  import { brokerOf, namesOf } from '../lib/bridges';

  const { end }: { end: LinkEndReport } = $props();
</script>

<div class="name">{namesOf(end) || '–'}</div>
<small><span class="name">{brokerOf(end)}</span></small>
