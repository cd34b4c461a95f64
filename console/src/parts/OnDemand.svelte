<!-- A component whose code is loaded when it is first shown. -->
<script lang="ts" generics="T">
  import { type Snippet, untrack } from 'svelte';

  import type { Load } from '../lib/chunks';
  import { OF_READS, within } from '../lib/contact';
  import { t } from '../lib/words.svelte';

  const { load, children }: { load: Load<T>; children: Snippet<[T]> } = $props();
  let isSilent = $state(false);
  // An import cannot be aborted, so the component still appears if the server answers later.
  const loading = within(OF_READS, (givenUp) => {
    givenUp.addEventListener('abort', () => (isSilent = true));
    return untrack(() => load());
  });
</script>

{#await loading}
  {#if isSilent}<p class="empty" role="alert">{t('error.unreachable')}</p>{/if}
{:then loaded}
  {@render children(loaded.default)}
{:catch}
  <!-- A browser remembers that a module has failed, so only a new page can ask for it again. -->
  <p class="empty" role="alert">
    {t('error.chunk')}
    <button onclick={() => location.reload()}>{t('reload')}</button>
  </p>
{/await}

<style>
  button {
    margin-left: 0.5rem;
  }
</style>
