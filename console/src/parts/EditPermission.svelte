<!-- What a user may do in a virtual host: expressions for the names of queues and exchanges. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path, request } from '../lib/api';
  import type { Permission } from '../lib/objects';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    user: string;
    vhost: string;
    permission: Permission | undefined;
    onclose: () => void;
    ondone: () => void;
  }
  const { user, vhost, permission, onclose, ondone }: Props = $props();
  const KINDS = ['configure', 'write', 'read'] as const;
  const url = `/permissions${path(vhost, user)}`;
  const action = new Action();
  let isRemoving = $state(false);
  const patterns = $state({
    configure: permission?.configure ?? '.*',
    write: permission?.write ?? '.*',
    read: permission?.read ?? '.*',
  });

  function finish() {
    onclose();
    ondone();
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (await action.run(() => save(url, patterns, permission))) finish();
  }
</script>

<Dialog title={t('permission.title', { user, vhost })} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    {#each KINDS as kind (kind)}
      <label>
        <span>{t(`permission.${kind}`)}</span>
        <input bind:value={patterns[kind]} spellcheck="false" />
        <small>{t(`permission.${kind}.about`)}</small>
      </label>
    {/each}
    <div class="buttons">
      {#if permission}
        <button type="button" class="danger" onclick={() => (isRemoving = true)}>
          {t('permission.remove')}
        </button>
      {/if}
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>
        {t(permission ? 'save' : 'permission.grant')}
      </button>
    </div>
  </form>
</Dialog>
{#if isRemoving}
  <Confirm
    title={t('permission.remove.title')}
    loss={t('permission.remove.loss', { user, vhost })}
    verb={t('permission.remove')}
    done={t('saved')}
    run={() => request('DELETE', url)}
    ondone={finish}
    onclose={() => (isRemoving = false)}
  />
{/if}
