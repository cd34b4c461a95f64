<!-- Creates a user, or changes the tags, the home and the password of one. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { get, path } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import type { UserRow, Vhost } from '../lib/objects';
  import { go } from '../lib/route.svelte';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    user?: UserRow;
    onclose: () => void;
    ondone?: () => void;
  }
  const { user: shown, onclose, ondone }: Props = $props();
  /** As it was when the form was opened. */
  const user = shown;
  const TAGS = ['administrator', 'monitoring', 'policymaker', 'management'] as const;
  /** In a login over HTTP, the first colon ends the name. */
  const NAME = /^(?!\s)[^:]*[^:\s]$/;
  const action = new Action();
  let name = $state(user?.name ?? '');
  let password = $state('');
  const isKnown = (tag: string) => TAGS.some((known) => known === tag);
  let tags = $state<string[]>(user?.tags.filter(isKnown) ?? []);
  const vhosts = live((signal) => get<Vhost[]>('/vhosts?columns=name', signal));
  const oldHome = user?.home ?? '';
  let home = $state(oldHome);
  /** The virtual host of the old home may have been deleted. */
  const homes = $derived(new Set(['', ...(vhosts.data ?? []).map(({ name }) => name), oldHome]));

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    // Without a new password, the old one stays.
    const old = { password_hash: user?.password_hash, hashing_algorithm: user?.hashing_algorithm };
    const secret = password || !user ? { password } : old;
    // Tags that have no checkbox stay, too, and all keep their order.
    const kept = user?.tags.filter((tag) => !isKnown(tag) || tags.includes(tag)) ?? [];
    const change = { tags: [...new Set([...kept, ...tags])], ...secret, ...(home !== oldHome && { home }) };
    if (!(await action.run(() => save(`/users${path(name)}`, change, user)))) return;
    onclose();
    ondone?.();
    if (!user) go(['users', name]);
  }
</script>

<Dialog title={t(user ? 'user.change' : 'user.add')} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    {#if !user}
      <label>
        <span>{t('name')}</span>
        <input
          bind:value={name}
          required
          {@attach (input) => input.setCustomValidity(NAME.test(name) ? '' : t('user.name.about'))}
          title={t('user.name.about')}
          autocomplete="off"
          spellcheck="false"
        />
      </label>
    {/if}
    <label>
      <span>{t(user ? 'password.new' : 'password')}</span>
      <input type="password" bind:value={password} required={!user} autocomplete="new-password" />
    </label>
    <label>
      <span>{t('home')}</span>
      <select bind:value={home}>
        {#each homes as one (one)}<option value={one}>{one || t('home.none')}</option>{/each}
      </select>
      <small>{t('home.about')}</small>
    </label>
    <fieldset>
      <legend>{t('tags')}</legend>
      {#each TAGS as tag (tag)}
        <label class="check">
          <input type="checkbox" value={tag} bind:group={tags} />
          <span><strong>{tag}</strong> {t(`tag.${tag}`)}</span>
        </label>
      {/each}
    </fieldset>
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t(user ? 'save' : 'create')}</button>
    </div>
  </form>
</Dialog>
