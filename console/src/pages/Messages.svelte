<!-- Where is my message? Where would it go? -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { Action } from '../lib/action.svelte';
  import type { PartitionRow, RatedTopic } from '../lib/answers';
  import { get, path } from '../lib/api';
  import type { Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import {
    findMessages,
    type FoundMessages,
    peekMessages,
    type Selection,
    type Source,
    type StoredMessage,
    type TopicRange,
    type TransferOrder,
  } from '../lib/messages';
  import type { Destination } from '../lib/objects';
  import { noneOf, ownVhosts } from '../lib/rights';
  import { change, route } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Explain from '../parts/Explain.svelte';
  import Failure from '../parts/Failure.svelte';
  import MessageList from '../parts/MessageList.svelte';
  import OnDemand from '../parts/OnDemand.svelte';
  import Scheduled from '../parts/Scheduled.svelte';
  import Title from '../parts/Title.svelte';
  import TransferDialog from '../parts/TransferDialog.svelte';

  const LIMIT = 50;
  const SUGGESTED_MAX = 20;
  const isExplaining = $derived(route.query.get('view') === 'explain');
  const isScheduled = $derived(session.isAdministrator && route.query.get('view') === 'scheduled');
  const isTimeline = $derived(route.query.get('view') === 'timeline');
  const isFinding = $derived(!isExplaining && !isScheduled && !isTimeline);

  const vhosts = live((signal) => ownVhosts(signal));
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
    partition: given('partition'),
    offset: given('offset'),
    order: given('order'),
  });
  let asked = $state(ofAddress());
  // A team's user may not enter the default virtual host, and with only one has no field to choose it.
  $effect(() => {
    const names = vhosts.data?.map(({ name }) => name) ?? [];
    if (asked.vhost === '/' && names[0] && !names.includes('/')) asked.vhost = names[0];
  });
  /** The search in the address when this page last read or wrote it. */
  let followed: string | undefined;
  /** Counts the searches, so that a late answer does not replace a newer one. */
  let searches = 0;
  const addressed = () => JSON.stringify([ofAddress(), given('searched')]);
  let suggested = $state.raw<string[]>([]);
  /** The queue or topic whose messages are shown, if they are from one. */
  let source = $state.raw<Source | undefined>();
  let range: TopicRange | undefined;
  /** Of the RocketMQ topic that the form names. */
  let partitions = $state.raw<PartitionRow[] | undefined>();
  let found = $state.raw<FoundMessages | undefined>();
  let ordered = $state.raw<TransferOrder | undefined>();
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

  /** `undefined` unless it is a topic of RocketMQ. */
  async function partitionsOf(vhost: string, name: string): Promise<PartitionRow[] | undefined> {
    if (name === '') return undefined;
    const query = new URLSearchParams({ kind: 'topic', name, page: '1', page_size: '500' });
    const { items } = await get<Page<Destination>>(`/troika/destinations${path(vhost)}?${query}`);
    if (!items.some((one) => one.name === name && one.partitions !== undefined)) return undefined;
    return (await get<RatedTopic>(`/troika/topics${path(vhost, name)}`)).partitions;
  }

  /** The fields of a topic belong to one topic. */
  async function placeChanged() {
    const { vhost, queue } = asked;
    asked.partition = asked.offset = '';
    const found = await partitionsOf(vhost, queue).catch(() => undefined);
    if (asked.vhost === vhost && asked.queue === queue) partitions = found;
  }

  async function search() {
    change({ ...asked, searched: 'true' });
    followed = addressed();
    const own = ++searches;
    const { vhost, queue, text, id, key, selector, since, until, partition, offset, order } = asked;
    const selection: Selection = {
      text: text || undefined,
      id: id || undefined,
      key: key || undefined,
      selector: selector || undefined,
      since_ms: since ? Date.parse(since) : undefined,
      until_ms: until ? Date.parse(until) : undefined,
    };
    await searching.run(async () => {
      const ofTopic = await partitionsOf(vhost, queue);
      // From an offset, one reads on.
      const isNewestFirst = order === 'newest' || (order === '' && offset === '');
      const wanted = ofTopic && {
        partition: partition || undefined,
        offset: offset || undefined,
        isNewestFirst,
      };
      const result =
        queue === ''
          ? await findMessages(selection, LIMIT)
          : await peekMessages({ vhost, queue, selection }, LIMIT, wanted);
      if (own !== searches) return;
      [partitions, range] = [ofTopic, wanted];
      found = result;
      source = queue === '' ? undefined : { vhost, queue, selection };
    });
  }

  async function more(from: Source, shown: StoredMessage[]) {
    const own = searches;
    await searching.run(async () => {
      const longer = await peekMessages(from, LIMIT, range, shown);
      if (own === searches) found = longer;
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
    found = source = partitions = searching.error = undefined;
    if (given('searched') || Object.values({ ...asked, vhost: '' }).some(Boolean)) search();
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
  <button aria-pressed={isTimeline} onclick={() => change({ view: 'timeline' })}>
    {t('timeline')}
  </button>
  <button aria-pressed={isExplaining} onclick={() => change({ view: 'explain' })}>
    {t('messages.explain')}
  </button>
  {#if session.isAdministrator}
    <button aria-pressed={isScheduled} onclick={() => change({ view: 'scheduled' })}>
      {t('scheduled')}
    </button>
  {/if}
</div>

{#if isExplaining}
  <Explain vhosts={vhosts.data?.map(({ name }) => name) ?? ['/']} />
{:else if isTimeline}
  <OnDemand load={() => import('../parts/TimelineSearch.svelte')}>
    {#snippet children(TimelineSearch)}<TimelineSearch />{/snippet}
  </OnDemand>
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
          onchange={placeChanged}
          required={!session.isAdministrator}
          placeholder={session.isAdministrator ? t('messages.everywhere') : ''}
          spellcheck="false"
        />
        <datalist id="places">
          {#each suggested as name (name)}<option value={name}></option>{/each}
        </datalist>
      </label>
      {#if asked.queue !== '' && (vhosts.data?.length ?? 0) > 1}
        <label>
          <span>{t('vhost')}</span>
          <select bind:value={asked.vhost} onchange={placeChanged}>
            {#each vhosts.data ?? [] as { name } (name)}<option value={name}>{name}</option>{/each}
          </select>
        </label>
      {/if}
      {#if partitions}
        {const hasBrokers = $derived(new Set(partitions.map(({ broker }) => broker)).size > 1)}
        <label>
          <span>{t('messages.partition')}</span>
          <select bind:value={asked.partition}>
            <option value="">{t('kind.all')}</option>
            {#each partitions as { number, broker, queue } (number)}
              <option value={String(number)}>{hasBrokers ? `${broker} · ${queue}` : queue}</option>
            {/each}
          </select>
        </label>
        <label>
          <span>{t('messages.offset')}</span>
          <input
            bind:value={asked.offset}
            inputmode="numeric"
            {@attach (input) =>
              input.setCustomValidity(/\D/.test(asked.offset) ? t('messages.offset.rule') : '')}
          />
        </label>
        <label>
          <span>{t('messages.order')}</span>
          <select
            value={asked.order || (asked.offset ? 'oldest' : 'newest')}
            onchange={(event) => (asked.order = event.currentTarget.value)}
          >
            <option value="newest">{t('messages.order.newest')}</option>
            <option value="oldest">{t('messages.order.oldest')}</option>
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
      <p class="empty">{source ? t('messages.none') : noneOf('messages.none')}</p>
    {:else}
      <!-- Another queue has rows with the same ids, which must not inherit a selection. -->
      {#key `${source?.vhost}\n${source?.queue}`}
        <MessageList
          messages={found.messages}
          vhost={source?.vhost ?? asked.vhost}
          queue={source?.queue}
          ontransfer={(order) => (ordered = order)}
          hasPlaces={found.messages[0]?.vhost !== undefined}
        />
      {/key}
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
{#if ordered}<TransferDialog order={ordered} onclose={() => (ordered = undefined)} ondone={search} />{/if}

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
