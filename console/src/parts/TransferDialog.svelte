<!-- Counts messages, moves, retries or deletes those and no later ones, and reports what the server has done. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { CountedMessages } from '../lib/answers';
  import { get, path, request } from '../lib/api';
  import type { Page } from '../lib/listing';
  import {
    countMessages,
    deleteMessages,
    isDeadLetterTopic,
    moveMessages,
    retryMessages,
    type TransferOrder,
  } from '../lib/messages';
  import { notify } from '../lib/notices.svelte';
  import type { Destination } from '../lib/objects';
  import { Transfer } from '../lib/transfer.svelte';
  import { t, translated } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import TypedName from './TypedName.svelte';

  const props: { order: TransferOrder; onclose: () => void; ondone: () => void } = $props();
  // A transfer reports its end also after the dialog is closed.
  const { order, onclose, ondone } = props;
  const { verb, vhost, queue, name } = order;
  const isLoss = verb === 'delete' || verb === 'purge';
  /** Copies go to the group, and to nobody else. */
  const isTopic = verb === 'retry' && isDeadLetterTopic(queue);
  const SUGGESTED_MAX = 20;
  const transfer = new Transfer();
  const asking = new Action();
  let counted = $state.raw<CountedMessages | undefined>();
  let isConfirmed = $state(name === undefined);
  let isToOrigin = $state(verb === 'retry');
  let isUnbounded = $state(false);
  let target = $state('');
  let rate = $state<number | undefined>();
  let suggested = $state.raw<string[]>([]);
  let isClosed = false;
  const isRunning = $derived(transfer.action.isRunning);
  const all = $derived(Math.max(counted?.messages ?? 0, transfer.done));
  /** Counted messages that the server has not met. */
  const missed = $derived(all - transfer.done - transfer.skipped - transfer.waiting);
  const status = $derived.by(() => {
    const state = transfer.isFinished ? 'done' : isRunning ? 'progress' : 'stopped';
    const text = t(`move.${state}`, { count: transfer.done, all });
    const mayBeMore = transfer.isUncertain && (missed > 0 || !counted?.complete);
    return mayBeMore ? `${text} ${t('move.uncertain')}` : text;
  });

  asking.run(async () => (counted = await countMessages(order)));

  async function suggest() {
    const query = `kind=queue&page=1&page_size=${SUGGESTED_MAX}&name=${encodeURIComponent(target)}`;
    const found = await get<Page<Destination>>(`/troika/destinations${path(order.vhost)}?${query}`).catch(
      () => undefined,
    );
    suggested = found?.items.map(({ name }) => name).filter((name) => name !== order.queue) ?? [];
  }

  async function purgeAll() {
    if (!(await asking.run(() => request('DELETE', `/queues${path(vhost, queue, 'contents')}`)))) return;
    notify(t('purge.done', { name: queue }));
    onclose();
  }

  function transferCounted({ as_of }: CountedMessages) {
    return transfer.run({ ...order.selection, as_of }, rate, (selection, limit) => {
      const messages = { vhost, queue, selection };
      if (isLoss) return deleteMessages(messages, limit);
      return isToOrigin ? retryMessages(messages, limit) : moveMessages(messages, target, limit);
    });
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (isUnbounded) await purgeAll();
    else if (counted) await transferCounted(counted);
    if (isClosed) notify(t('move.stopped', { count: transfer.done, all: counted?.messages ?? 0 }));
    ondone();
  }

  function close() {
    isClosed = isRunning;
    transfer.stop();
    onclose();
  }
</script>

<Dialog title={t(`transfer.${verb}`, { name: queue })} {vhost} onclose={close}>
  <form onsubmit={submit}>
    {#if counted && !isUnbounded}
      <p>
        <strong>
          {t(isLoss ? 'transfer.loss' : 'transfer.count', { count: counted.messages })}
          {#if !counted.complete}{t('transfer.more')}{/if}
        </strong>
        {t('transfer.bound')}
      </p>
    {:else if asking.isRunning}
      <p>{t('loading')}</p>
    {/if}
    <Failure error={asking.error ?? transfer.action.error} />
    {#if isTopic}
      <p>{t('retry.topic')}</p>
      {#if transfer.action.error}<p role="alert">{t('retry.topic.twice')}</p>{/if}
    {:else if verb === 'retry'}
      <div class="tabs" role="group" aria-label={t('move.to')}>
        <button type="button" aria-pressed={isToOrigin} onclick={() => (isToOrigin = true)}>
          {t('retry.origin')}
        </button>
        <button type="button" aria-pressed={!isToOrigin} onclick={() => (isToOrigin = false)}>
          {t('retry.other')}
        </button>
      </div>
    {/if}
    {#if !isLoss && !isToOrigin}
      <label>
        <span>{t('move.to')}</span>
        <input
          bind:value={target}
          required
          list="targets"
          oninput={suggest}
          onfocus={suggest}
          spellcheck="false"
        />
        <datalist id="targets">
          {#each suggested as name (name)}<option value={name}></option>{/each}
        </datalist>
        <small>{t('move.to.about')}</small>
      </label>
    {/if}
    {#if !isLoss && order.selection.rows?.length !== 1}
      <label>
        <span>{t('move.rate')}</span>
        <input type="number" min="1" step="1" bind:value={rate} placeholder={t('unlimited')} />
      </label>
    {/if}
    {#if transfer.hasBegun}
      <p role="status">
        {status}
        {#if transfer.skipped > 0}{t('move.skipped', { count: transfer.skipped })}{/if}
        {#if transfer.missingQueues.length > 0}
          {t('move.missing')} <span class="name">{transfer.missingQueues.join(', ')}</span>
        {/if}
      </p>
      {#each transfer.staying as reason (reason.text)}
        <p role="alert">{t('move.staying')} {translated(reason.text)}</p>
      {:else}
        {#if transfer.isFinished && !transfer.isUncertain && missed > 0}
          <p role="alert">{t('move.missed', { count: missed })}</p>
        {/if}
      {/each}
      {#if transfer.waiting > 0}<p role="alert">{t('move.waiting', { count: transfer.waiting })}</p>{/if}
      {#if transfer.temporaryQueues.length > 0}
        <p role="alert">
          {t('move.temporary')} <span class="name">{transfer.temporaryQueues.join(', ')}</span>
        </p>
      {/if}
      <progress max={all || 1} value={transfer.done} aria-label={t('move.done.label')}></progress>
    {:else}
      {#if name !== undefined}<TypedName {name} bind:isConfirmed />{/if}
      {#if verb === 'purge'}
        <label class="check"><input type="checkbox" bind:checked={isUnbounded} /> {t('purge.all')}</label>
      {/if}
    {/if}
    <div class="buttons">
      {#if isRunning}
        <button type="button" onclick={() => transfer.stop()}>{t('stop')}</button>
      {:else}
        <button type="button" onclick={close}>{t(transfer.hasBegun ? 'close' : 'cancel')}</button>
        {#if !transfer.isFinished}
          <button
            class={isLoss ? 'danger' : 'primary'}
            disabled={!(counted || isUnbounded) || !isConfirmed || asking.isRunning}
          >
            {t(transfer.done > 0 || transfer.isUncertain ? 'move.continue' : verb)}
          </button>
        {/if}
      {/if}
    </div>
  </form>
</Dialog>

<style>
  progress {
    width: 100%;
    accent-color: var(--accent);
  }
</style>
