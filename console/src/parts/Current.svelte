<!-- Reads an object for its form. A row of a list has no version, which the form needs for saving. -->
<script lang="ts" generics="T extends object">
  import type { Snippet } from 'svelte';

  import { get } from '../lib/api';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    /** `undefined` for a new object. */
    url: string | undefined;
    onclose: () => void;
    children: Snippet<[T | undefined]>;
  }
  const { url, onclose, children }: Props = $props();
  const reading = url === undefined ? undefined : get<T>(url);
</script>

{#await reading then object}
  {@render children(object)}
{:catch error}
  <Dialog title={t('change')} {onclose}><Failure {error} /></Dialog>
{/await}
