<!-- Where is my message? Where would it go? -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { Action } from '../lib/action.svelte';
  import { get } from '../lib/api';
  import type { Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import {
    findMessages,
    type FoundMessages,
    peekMessages,
    type Selection,
    type Source,
    type StoredMessage,
  } from '../lib/messages';
  import type { Destination, Vhost } from '../lib/objects';
  import { change, route } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Explain from '../parts/Explain.svelte';
  import Failure from '../parts/Failure.svelte';
  import MessageList from '../parts/MessageList.svelte';
  import Scheduled from '../parts/Scheduled.svelte';
  import Title from '../parts/Title.svelte';
  import TransferDialog from '../parts/TransferDialog.svelte';

  const LIMIT = 50;
  const SUGGESTED_MAX = 20;
  const isExplaining = $derived(route.query.get('view') === 'explain');
  const isScheduled = $derived(route.query.get('view') === 'scheduled');
  const isFinding = $derived(!isExplaining && !isScheduled);

  const vhosts = live((signal) => get<Vhost[]>('/vhosts?columns=name', signal));
  const given = (name: string) => route.query.get(name) ?? '';
  const ofAddress = () => ({
    vhost: given('vhost') || '/',
    queue: given('queue'),
    text: given('text'),
    id: given('id'),
    key: given('key'),
    selector: given('selector'),
    since: given('since'),
    until: given('until'),
  });
  let asked = $state(ofAddress());
  /** The search in the address when this page last read or wrote it. */
  let followed: string | undefined;
  /** Counts the searches, so that a late answer does not replace a newer one. */
  let searches = 0;
  const addressed = () => JSON.stringify([ofAddress(), given('searched')]);
  let suggested = $state.raw<string[]>([]);
  /** The queue or topic whose messages are shown, if they are from one. */
  let source = $state.raw<Source | undefined>();
  let found = $state.raw<FoundMessages | undefined>();
  let letter = $state.raw<Source | undefined>();
  const searching = new Action();

  async function suggest() {
    const query = `kind=queue,stream,subscription,topic&page=1&page_size=${SUGGESTED_MAX}`;
    const name = encodeURIComponent(asked.queue);
    const page = await get<Page<Destination>>(`/troika/destinations?${query}&name=${name}`).catch(
      () => undefined,
    );
    // Several virtual hosts may have the same name.
    suggested = [...new Set(page?.items.map((one) => one.name))];
  }

  async function search() {
    change({ ...asked, searched: 'true' });
    followed = addressed();
    const own = ++searches;
    const { vhost, queue, text, id, key, selector, since, until } = asked;
    const selection: Selection = {
      text: text || undefined,
      id: id || undefined,
      key: key || undefined,
      selector: selector || undefined,
      since_ms: since ? Date.parse(since) : undefined,
      until_ms: until ? Date.parse(until) : undefined,
    };
    await searching.run(async () => {
      const result =
        queue === ''
          ? await findMessages(selection, LIMIT)
          : await peekMessages({ vhost, queue, selection }, LIMIT);
      if (own !== searches) return;
      found = result;
      source = queue === '' ? undefined : { vhost, queue, selection };
    });
  }

  async function more({ vhost, queue, selection }: Source, shown: StoredMessage[]) {
    const own = searches;
    await searching.run(async () => {
      const after = { ...selection, after: shown.at(-1)?.id };
      const { messages, isComplete } = await peekMessages({ vhost, queue, selection: after }, LIMIT);
      if (own === searches) found = { messages: [...shown, ...messages], isComplete };
    });
  }

  function submit(event: SubmitEvent) {
    event.preventDefault();
    return search();
  }

  /** A link, or the browser's button "back", has put another search into the address. */
  function follow() {
    followed = addressed();
    searches++;
    asked = ofAddress();
    found = source = searching.error = undefined;
    const { vhost: _, ...conditions } = asked;
    if (given('searched') || Object.values(conditions).some(Boolean)) search();
  }

  $effect(() => {
    if (isFinding && addressed() !== followed) untrack(follow);
  });
</script>

<Title title={t('page.messages')} />
<div class="tabs main" role="group" aria-label={t('page.messages')}>
  <button aria-pressed={isFinding} onclick={() => change({ view: undefined })}>
    {t('messages.find')}
  </button>
  <button aria-pressed={isExplaining} onclick={() => change({ view: 'explain' })}>
    {t('messages.explain')}
  </button>
  <button aria-pressed={isScheduled} onclick={() => change({ view: 'scheduled' })}>
    {t('scheduled')}
  </button>
</div>

{#if isExplaining}
  <Explain vhosts={vhosts.data?.map(({ name }) => name) ?? ['/']} />
{:else if isScheduled}
  <Scheduled />
{:else}
  <form onsubmit={submit}>
    <div class="fields">
      <label>
        <span>{t('messages.in')}</span>
        <input
          bind:value={asked.queue}
          list="places"
          oninput={suggest}
          onfocus={suggest}
          placeholder={t('messages.everywhere')}
          spellcheck="false"
        />
        <datalist id="places">
          {#each suggested as name (name)}<option value={name}></option>{/each}
        </datalist>
      </label>
      {#if asked.queue !== '' && (vhosts.data?.length ?? 0) > 1}
        <label>
          <span>{t('vhost')}</span>
          <select bind:value={asked.vhost}>
            {#each vhosts.data ?? [] as { name } (name)}<option value={name}>{name}</option>{/each}
          </select>
        </label>
      {/if}
      <label><span>{t('messages.text')}</span><input bind:value={asked.text} spellcheck="false" /></label>
      <label><span>{t('messages.id')}</span><input bind:value={asked.id} spellcheck="false" /></label>
      <label><span>{t('messages.key')}</span><input bind:value={asked.key} spellcheck="false" /></label>
      <label>
        <span>{t('messages.selector')}</span>
        <input bind:value={asked.selector} placeholder="price > 100 AND region = 'EU'" spellcheck="false" />
      </label>
      <label>
        <span>{t('messages.since')}</span>
        <input type="datetime-local" step="1" bind:value={asked.since} />
      </label>
      <label>
        <span>{t('messages.until')}</span>
        <input type="datetime-local" step="1" bind:value={asked.until} />
      </label>
      <button class="primary" disabled={searching.isRunning}>{t('search')}</button>
    </div>
  </form>
  <p class="none">{t('messages.about')}</p>
  <Failure error={searching.error} />
  {#if searching.isRunning}<p role="status">{t('messages.searching')}</p>{/if}
  {#if found}
    {#if found.messages.length === 0}
      <p class="empty">{t('messages.none')}</p>
    {:else}
      <MessageList
        messages={found.messages}
        vhost={source?.vhost ?? asked.vhost}
        queue={source?.queue}
        onretry={(one) => (letter = one)}
        hasPlaces={found.messages[0]?.vhost !== undefined}
      />
    {/if}
    {#if !found.isComplete && source}
      {const from = $derived(source)}
      {const shown = $derived(found.messages)}
      <div class="buttons start">
        <button disabled={searching.isRunning} onclick={() => more(from, shown)}>{t('messages.next')}</button>
      </div>
    {:else if !found.isComplete}
      <p class="none">{t('messages.more', { count: found.messages.length })}</p>
    {/if}
  {/if}
{/if}
{#if letter}
  <TransferDialog
    source={letter}
    expected={1}
    hasOrigin
    onclose={() => (letter = undefined)}
    ondone={search}
  />
{/if}

<style>
  .fields {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(13rem, 1fr));
    align-items: end;
    gap: 0 1rem;
  }
  .fields button {
    justify-self: start;
    margin-bottom: 0.9rem;
  }
</style>
