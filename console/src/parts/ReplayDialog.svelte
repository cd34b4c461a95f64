<!-- Counts settled messages, and then replays them. The replay continues when the dialog is closed. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { Action } from '../lib/action.svelte';
  import { exactTime } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import {
    previewReplay,
    type ReplayOrder,
    type ReplayPreview,
    type ReplayRow,
    showReplay,
    startReplay,
    timeOf,
  } from '../lib/replays';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import ReplayProgress from './ReplayProgress.svelte';

  interface Props {
    vhost: string;
    name: string;
    /** The dialog begins with these conditions. */
    searched: { selector: string; since: string; until: string };
    onclose: () => void;
  }
  const { vhost, name, searched, onclose }: Props = $props();
  const HOUR_MS = 3_600_000;
  const PAUSE_MS = 500;
  const local = (time: number) =>
    new Date(time - new Date(time).getTimezoneOffset() * 60_000).toISOString().slice(0, 19);
  const asked = $state(
    untrack(() => ({ ...searched, since: searched.since || local(Date.now() - HOUR_MS), to: name })),
  );
  let rate = $state<number | null>(null);
  const order = $derived<ReplayOrder>({
    since_ms: timeOf(asked.since) ?? 0,
    until_ms: timeOf(asked.until),
    selector: asked.selector || undefined,
    to: asked.to,
  });
  const action = new Action();
  let counted = $state.raw<{ order: ReplayOrder; preview: ReplayPreview } | undefined>();
  /** A change of the conditions needs a new count. */
  const preview = $derived(counted?.order === order ? counted.preview : undefined);
  const hasMessages = $derived(preview !== undefined && (preview.messages > 0 || !preview.complete));
  let started = $state.raw<ReplayRow | undefined>();
  const watched = polled(async (signal) => started && showReplay(started, signal), PAUSE_MS);

  function submit(event: SubmitEvent) {
    event.preventDefault();
    return action.run(async () => {
      if (preview && hasMessages) {
        const exact = { ...order, until_ms: preview.until_ms, rate: rate ?? undefined };
        started = await startReplay(vhost, name, exact);
      } else {
        counted = { order, preview: await previewReplay(vhost, name, order) };
      }
    });
  }
</script>

<Dialog title={t('replay.title', { name })} {vhost} {onclose}>
  {#if started}
    <ReplayProgress replay={watched.data ?? started} oncancelled={() => watched.reload()} />
    <Failure error={watched.error} />
    {#if !watched.data?.ended_ms}<p class="none">{t('replay.continues')}</p>{/if}
    <div class="buttons"><button type="button" onclick={onclose}>{t('close')}</button></div>
  {:else}
    <form onsubmit={submit}>
      <p>{t('replay.about')}</p>
      <label>
        <span>{t('kept.since')}</span>
        <input type="datetime-local" step="1" required bind:value={asked.since} />
      </label>
      <label>
        <span>{t('kept.until')}</span>
        <input type="datetime-local" step="1" bind:value={asked.until} />
      </label>
      <label>
        <span>{t('messages.selector')}</span>
        <input bind:value={asked.selector} placeholder="region = 'EU'" spellcheck="false" />
      </label>
      <label><span>{t('move.to')}</span><input bind:value={asked.to} required spellcheck="false" /></label>
      <label>
        <span>{t('move.rate')}</span>
        <input type="number" min="1" step="1" bind:value={rate} placeholder={t('unlimited')} />
      </label>
      <Failure error={action.error} />
      {#if preview}
        <p role="status">
          <strong>
            {t(preview.complete ? 'replay.count' : 'replay.at_least', { count: preview.messages })}
          </strong>
          {#if (preview.oldest_ms ?? 0) > order.since_ms}
            {t('replay.begins', { time: exactTime(preview.oldest_ms) })}
          {/if}
        </p>
      {/if}
      <div class="buttons">
        <button type="button" onclick={onclose}>{t('cancel')}</button>
        <button class="primary" disabled={action.isRunning}>
          {t(hasMessages ? 'replay' : 'replay.counting')}
        </button>
      </div>
    </form>
  {/if}
</Dialog>
