<!-- The key with which RocketMQ clients of a user sign their requests. It is never shown. -->
<script lang="ts">
  import type { SecretKeyState } from '../lib/answers';
  import { Action } from '../lib/action.svelte';
  import { get, path, request } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import { notify } from '../lib/notices.svelte';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Failure from './Failure.svelte';

  const { user }: { user: string } = $props();
  const url = `/troika/users${path(user, 'secret-key')}`;
  const key = live((signal) => get<SecretKeyState>(url, signal));
  const action = new Action();
  let typed = $state('');
  let isRemoving = $state(false);

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!(await action.run(() => save(url, { secret_key: typed }, key.data?.is_set ? key.data : undefined))))
      return;
    typed = '';
    notify(t('saved'));
    await key.reload();
  }
</script>

<section>
  <h2>{t('secret_key')}</h2>
  <p class="none">{t(key.data?.is_set ? 'secret_key.set' : 'secret_key.none', { user })}</p>
  <Failure error={key.error ?? action.error} />
  <form class="row" onsubmit={submit}>
    <label>
      <span>{t('secret_key.new')}</span>
      <input type="password" bind:value={typed} required autocomplete="new-password" />
    </label>
    <button disabled={action.isRunning}>{t('save')}</button>
    {#if key.data?.is_set}
      <button type="button" class="danger" disabled={action.isRunning} onclick={() => (isRemoving = true)}>
        {t('binding.remove')}
      </button>
    {/if}
  </form>
</section>
{#if isRemoving}
  <Confirm
    title={t('secret_key.remove.title')}
    loss={t('secret_key.remove.loss', { user })}
    verb={t('binding.remove')}
    done={t('saved')}
    run={() => request('DELETE', url)}
    ondone={() => key.reload()}
    onclose={() => (isRemoving = false)}
  />
{/if}
