<!-- Pauses or resumes the deliveries of a queue or a group. -->
<script lang="ts">
  import { request } from '../lib/api';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';

  const { url, isPaused, ondone }: { url: string; isPaused: boolean | undefined; ondone: () => void } =
    $props();
  /** It stays as chosen if somebody else changes the state while the dialog is open. */
  let verb = $state<'pause' | 'resume' | undefined>();
  const offered = $derived(isPaused ? 'resume' : 'pause');
</script>

<button onclick={() => (verb = offered)} disabled={isPaused === undefined}>
  {t(`deliveries.${offered}`)}
</button>
{#if verb}
  <Confirm
    title={t(`deliveries.${verb}.title`)}
    loss={t(`deliveries.${verb}.about`)}
    isHarmless
    verb={t(`deliveries.${verb}`)}
    done={t(`deliveries.${verb}.done`)}
    run={() => request('POST', `${url}/${verb}`)}
    {ondone}
    onclose={() => (verb = undefined)}
  />
{/if}
