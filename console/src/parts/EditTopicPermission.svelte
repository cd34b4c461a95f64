<!-- Restricts the routing keys that a user may use with one exchange, or changes that restriction. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path } from '../lib/api';
  import type { TopicPermission } from '../lib/objects';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    user: string;
    vhosts: string[];
    /** The server answers with a list of one. */
    seen: TopicPermission[] | undefined;
    onclose: () => void;
    ondone: () => void;
  }
  const { user, vhosts, seen, onclose, ondone }: Props = $props();
  const action = new Action();
  const edited = $state({
    vhost: vhosts[0] ?? '/',
    exchange: 'amq.topic',
    write: '',
    read: '',
    ...seen?.[0],
  });

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const { vhost, exchange, write, read } = edited;
    const url = `/topic-permissions${path(vhost, user)}`;
    if (!(await action.run(() => save(url, { exchange, write, read }, seen)))) return;
    onclose();
    ondone();
  }
</script>

<Dialog title={t('topic_permissions')} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    {#if vhosts.length > 1}
      <label>
        <span>{t('vhost')}</span>
        <select bind:value={edited.vhost} disabled={!!seen}>
          {#each vhosts as one (one)}<option value={one}>{one}</option>{/each}
        </select>
      </label>
    {/if}
    <label>
      <span>{t('kind.exchange')}</span><input
        bind:value={edited.exchange}
        required
        readonly={!!seen}
        spellcheck="false"
      />
    </label>
    {#each ['write', 'read'] as const as one (one)}
      <label>
        <span>{t(`permission.${one}`)}</span>
        <input bind:value={edited[one]} placeholder="^orders\." spellcheck="false" />
        <small>{t(`topic_permissions.${one}`)}</small>
      </label>
    {/each}
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t('save')}</button>
    </div>
  </form>
</Dialog>
