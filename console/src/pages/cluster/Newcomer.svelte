<!-- A node that copies the files of a member, and is none yet. -->
<script lang="ts">
  import type { CopyRow } from '../../lib/answers';
  import { t } from '../../lib/words.svelte';
  import CopyProgress from './CopyProgress.svelte';

  const { copy }: { copy: CopyRow } = $props();
</script>

<li class="panel">
  <h3 class="name">{copy.to}</h3>
  <p class="none">{t('cluster.newcomer')}</p>
  <CopyProgress {copy} />
</li>

<style>
  li {
    grid-row: span 5;
    border: 1px dashed var(--line-strong);
    background: none;
  }
  h3 {
    margin: 0;
    font-size: 1.05rem;
  }
  p {
    margin: 0.35rem 0 1.25rem;
  }
</style>
