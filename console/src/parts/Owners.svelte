<!-- Queues, topics and others with the size of their messages. -->
<script lang="ts">
  import type { DiskOwner } from '../lib/answers';
  import { pageOfOwner } from '../lib/diagnosis';
  import { bytes } from '../lib/format';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Name from './Name.svelte';

  const { owners }: { owners: DiskOwner[] } = $props();
</script>

<div class="scroll" {@attach scrollsByKeys}>
  <table>
    <thead>
      <tr>
        <th scope="col">{t('kind')}</th>
        <th scope="col">{t('name')}</th>
        <th scope="col">{t('vhost')}</th>
        <th scope="col" class="number">{t('size')}</th>
      </tr>
    </thead>
    <tbody>
      {#each owners as owner, at (at)}
        <tr>
          <td>{t(`owner.${owner.kind}`)}</td>
          <td><a href={pageOfOwner(owner)}><Name text={owner.name ?? t('kind.all')} /></a></td>
          <td class="name">{owner.vhost ?? '–'}</td>
          <td class="number">{bytes(owner.bytes)}</td>
        </tr>
      {/each}
    </tbody>
  </table>
</div>
