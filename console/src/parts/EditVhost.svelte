<!-- Creates a virtual host, or changes one. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path } from '../lib/api';
  import type { Vhost } from '../lib/objects';
  import { go } from '../lib/route.svelte';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    vhost?: Vhost;
    onclose: () => void;
    ondone?: () => void;
  }
  const { vhost: shown, onclose, ondone }: Props = $props();
  /** As it was when the form was opened. */
  const vhost = shown;
  const action = new Action();
  let name = $state(vhost?.name ?? '');
  let description = $state(vhost?.description ?? '');
  let queueType = $state(vhost?.default_queue_type ?? 'classic');

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const change = { description, default_queue_type: queueType };
    if (!(await action.run(() => save(`/vhosts${path(name)}`, change, vhost)))) return;
    onclose();
    ondone?.();
    if (!vhost) go(['vhosts', name]);
  }
</script>

<Dialog title={t(vhost ? 'vhost.change' : 'vhost.add')} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    {#if !vhost}
      <label><span>{t('name')}</span><input bind:value={name} required spellcheck="false" /></label>
    {/if}
    <label><span>{t('description')}</span><input bind:value={description} /></label>
    <label>
      <span>{t('queue_type.default')}</span>
      <select bind:value={queueType}>
        {#each ['classic', 'quorum', 'stream'] as type (type)}<option value={type}>{type}</option>{/each}
      </select>
    </label>
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t(vhost ? 'save' : 'create')}</button>
    </div>
  </form>
</Dialog>
