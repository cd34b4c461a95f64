<!-- The settled messages that a queue keeps, and their replays. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { bytes, count, duration } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import type { FoundMessages, Selection, StoredMessage } from '../lib/messages';
  import { peekHistory, showHistory, timeOf } from '../lib/replays';
  import { rightIn } from '../lib/rights';
  import { to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import MessageList from './MessageList.svelte';
  import ReplayDialog from './ReplayDialog.svelte';
  import ReplayProgress from './ReplayProgress.svelte';
  import Time from './Time.svelte';

  const { vhost, name }: { vhost: string; name: string } = $props();
  const LIMIT = 20;
  const ENDED_SHOWN = 3;
  const mayWrite = rightIn('write');
  const history = live((signal) => showHistory(vhost, name, signal));
  const replays = $derived(
    (history.data?.replays ?? []).toReversed().filter(({ ended_ms }, at) => !ended_ms || at < ENDED_SHOWN),
  );
  const asked = $state({ text: '', selector: '', since: '', until: '' });
  const searching = new Action();
  /** That of the messages that are shown. */
  let selection: Selection = {};
  let found = $state.raw<FoundMessages | undefined>();
  let isReplaying = $state(false);

  const load = (shown: StoredMessage[]) =>
    searching.run(async () => {
      const source = { vhost, queue: name, selection: { ...selection, after: shown.at(-1)?.id } };
      const { messages, isComplete } = await peekHistory(source, LIMIT);
      found = { messages: [...shown, ...messages], isComplete };
    });

  function search(event: SubmitEvent) {
    event.preventDefault();
    selection = {
      text: asked.text || undefined,
      selector: asked.selector || undefined,
      since_ms: timeOf(asked.since),
      until_ms: timeOf(asked.until),
    };
    found = undefined;
    return load([]);
  }
</script>

<!-- A user who may not read the queue has no history to see. -->
{#if history.data && history.data.absent !== 'stream'}
  {const data = $derived(history.data)}
  <section>
    <header class="section">
      <h2>{t('kept')}</h2>
      {#if !data.absent && mayWrite(vhost)}<button onclick={() => (isReplaying = true)}>
          {t('replay')}
        </button>{/if}
    </header>
    {#if data.absent === 'not_durable'}
      <p class="none">{t('kept.not_durable')}</p>
    {:else if data.absent}
      <p class="none">{t('kept.absent')} <a href={to(['policies'])}>{t('page.policies')}</a></p>
    {:else}
      <dl class="figures">
        <div>
          <dt>{t('messages')}</dt>
          <dd>{count(data.messages)}</dd>
        </div>
        <div>
          <dt>{t('size')}</dt>
          <dd>{bytes(data.bytes)}</dd>
        </div>
        <div>
          <dt>{t('kept.oldest')}</dt>
          <dd><Time at={data.oldest_ms} /></dd>
        </div>
        <div>
          <dt>{t('kept.limit')}</dt>
          <dd>
            {[
              data.history_ms == null ? [] : duration(data.history_ms),
              data.history_bytes_max == null ? [] : bytes(data.history_bytes_max),
            ]
              .flat()
              .join(' · ')}
          </dd>
        </div>
      </dl>
      {#if data.dropped > 0}<p role="alert">{t('kept.dropped', { count: data.dropped })}</p>{/if}
      {#each replays as replay (replay.number)}
        <ReplayProgress {replay} oncancelled={() => history.reload()} />
      {/each}
      <form onsubmit={search}>
        <label><span>{t('messages.text')}</span><input bind:value={asked.text} spellcheck="false" /></label>
        <label>
          <span>{t('messages.selector')}</span>
          <input bind:value={asked.selector} placeholder="region = 'EU'" spellcheck="false" />
        </label>
        <label>
          <span>{t('kept.since')}</span>
          <input type="datetime-local" step="1" bind:value={asked.since} />
        </label>
        <label>
          <span>{t('kept.until')}</span>
          <input type="datetime-local" step="1" bind:value={asked.until} />
        </label>
        <button disabled={searching.isRunning}>{t('kept.search')}</button>
      </form>
      <Failure error={searching.error} />
      {#if searching.isRunning}<p role="status">{t('messages.searching')}</p>{/if}
      {#if found}
        {const shown = $derived(found.messages)}
        {#if shown.length > 0}
          <MessageList messages={shown} {vhost} queue={name} />
        {:else}
          <p class="empty">{t(found.isComplete ? 'kept.none' : 'kept.unfinished')}</p>
        {/if}
        {#if !found.isComplete && shown.length > 0}
          <div class="buttons start">
            <button disabled={searching.isRunning} onclick={() => load(shown)}>{t('messages.next')}</button>
          </div>
        {/if}
      {/if}
    {/if}
  </section>
{/if}
{#if isReplaying}
  <ReplayDialog {vhost} {name} searched={asked} onclose={() => (isReplaying = false)} />
{/if}

<style>
  form {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(12.5rem, 1fr));
    align-items: end;
    gap: 0 1rem;
  }
  form button {
    justify-self: start;
    margin-bottom: 0.9rem;
  }
</style>
