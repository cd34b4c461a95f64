<!-- Narrows a list to one virtual host. The choice is in the address. -->
<script lang="ts">
  import type { Vhost } from '../lib/objects';
  import { change, route } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';

  const { vhosts = [] }: { vhosts: Pick<Vhost, 'name'>[] | undefined } = $props();
</script>

{#if vhosts.length > 1}
  <select
    value={route.query.get('vhost') ?? ''}
    aria-label={t('vhost')}
    onchange={(event) => change({ vhost: event.currentTarget.value, page: undefined })}
  >
    <option value="">{t('vhost.all')}</option>
    {#each vhosts as { name } (name)}<option value={name}>{name}</option>{/each}
  </select>
{/if}
