<!-- Which routing keys a user may use with an exchange. Without a row, all. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { get, path, request } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import { exchangeName, type TopicPermission } from '../lib/objects';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  /** `vhosts` are those that the user may enter. */
  const { user, vhosts }: { user: string; vhosts: string[] } = $props();
  const PATTERNS = ['write', 'read'] as const;
  const rows = live((signal) => get<TopicPermission[]>(`/users${path(user, 'topic-permissions')}`, signal));
  const action = new Action();
  let edited = $state<TopicPermission | undefined>();
  let removed = $state.raw<TopicPermission | undefined>();

  function edit(row?: TopicPermission) {
    action.error = undefined;
    edited = row ? { ...row } : { user, vhost: vhosts[0] ?? '/', exchange: 'amq.topic', write: '', read: '' };
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const { vhost, exchange, write, read } = edited!;
    const url = `/topic-permissions${path(vhost, user)}`;
    if (!(await action.run(() => request('PUT', url, { exchange, write, read })))) return;
    edited = undefined;
    await rows.reload();
  }

  function remove({ vhost, exchange }: TopicPermission) {
    return request('DELETE', `/topic-permissions${path(vhost, user, exchangeName(exchange))}`);
  }
</script>

<section>
  <header class="section">
    <h2>{t('topic_permissions')}</h2>
    <button onclick={() => edit()} disabled={vhosts.length === 0}>{t('topic_permissions.add')}</button>
  </header>
  <p class="none">{t('topic_permissions.about')}</p>
  <Failure error={rows.error} />
  {#if rows.data && rows.data.length > 0}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('kind.exchange')}</th>
            <th scope="col" class="wide">{t('vhost')}</th>
            {#each PATTERNS as one (one)}<th scope="col">{t(`permission.${one}`)}</th>{/each}
            <th scope="col"><span class="hidden">{t('change')}</span></th>
          </tr>
        </thead>
        <tbody>
          {#each rows.data as row (`${row.vhost}\n${row.exchange}`)}
            <tr>
              <th scope="row" class="name">{row.exchange}</th>
              <td class="wide name">{row.vhost}</td>
              {#each PATTERNS as one (one)}<td><code class="name">{row[one] || '–'}</code></td>{/each}
              <td class="actions">
                <button class="quiet" onclick={() => edit(row)}>{t('change')}</button>
                <button class="quiet" onclick={() => (removed = row)}>{t('binding.remove')}</button>
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  {/if}
</section>

{#if removed}
  {const row = $derived(removed)}
  <Confirm
    title={t('topic_permissions.remove.title')}
    loss={t('topic_permissions.remove.loss', { user, exchange: exchangeName(row.exchange) })}
    verb={t('binding.remove')}
    done={t('saved')}
    run={() => remove(row)}
    ondone={() => rows.reload()}
    onclose={() => (removed = undefined)}
  />
{/if}

{#if edited}
  <Dialog title={t('topic_permissions')} onclose={() => (edited = undefined)}>
    <form onsubmit={submit}>
      <Failure error={action.error} />
      {#if vhosts.length > 1}
        <label>
          <span>{t('vhost')}</span>
          <select bind:value={edited.vhost}>
            {#each vhosts as one (one)}<option value={one}>{one}</option>{/each}
          </select>
        </label>
      {/if}
      <label>
        <span>{t('kind.exchange')}</span><input bind:value={edited.exchange} required spellcheck="false" />
      </label>
      {#each PATTERNS as one (one)}
        <label>
          <span>{t(`permission.${one}`)}</span>
          <input bind:value={edited[one]} placeholder="^orders\." spellcheck="false" />
          <small>{t(`topic_permissions.${one}`)}</small>
        </label>
      {/each}
      <div class="buttons">
        <button type="button" onclick={() => (edited = undefined)}>{t('cancel')}</button>
        <button class="primary" disabled={action.isRunning}>{t('save')}</button>
      </div>
    </form>
  </Dialog>
{/if}
