<!-- What could not be processed: why, and what to do with it. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { count } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import {
    countDeadLetters,
    type DeadLetterCount,
    type FoundMessages,
    peekMessages,
    type Source,
    type StoredMessage,
    type TransferOrder,
  } from '../lib/messages';
  import { movesIn } from '../lib/rights';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Loading from '../parts/Loading.svelte';
  import MessageList from '../parts/MessageList.svelte';
  import Time from '../parts/Time.svelte';
  import Title from '../parts/Title.svelte';
  import TransferDialog from '../parts/TransferDialog.svelte';

  const PAGE = 20;
  const rows = live((signal) => countDeadLetters(signal));
  const keyOf = ({ vhost, kind, queue, dead_lettered_in, reason }: DeadLetterCount) =>
    JSON.stringify([vhost, kind, queue, dead_lettered_in, reason]);

  const hasVhosts = $derived(rows.data?.some(({ vhost }) => vhost !== '/'));

  let looked = $state.raw<({ key: string; source: Source } & FoundMessages) | undefined>();
  let order = $state.raw<TransferOrder | undefined>();
  const mayMove = movesIn(() => rows.data?.map(({ vhost }) => vhost) ?? []);
  const looking = new Action();

  /** Those of RocketMQ are in a topic of their own. */
  function sourceOf({ vhost, queue, kind, dead_lettered_in, reason }: DeadLetterCount): Source {
    return { vhost, queue, selection: kind === 'topic' ? {} : { dead_lettered_in, reason } };
  }

  function lookFurther(row: DeadLetterCount, shown: StoredMessage[]) {
    return looking.run(async () => {
      const source = sourceOf(row);
      looked = { key: keyOf(row), source, ...(await peekMessages(source, PAGE, undefined, shown)) };
    });
  }

  function toggle(row: DeadLetterCount) {
    if (looked?.key === keyOf(row)) looked = undefined;
    else lookFurther(row, []);
  }

  /** An open list stays open, and as long as it was. */
  function reload() {
    const before = looked;
    rows.reload();
    if (!before) return;
    looking.run(async () => {
      let found: FoundMessages = { messages: [], isComplete: false };
      while (!found.isComplete && found.messages.length < before.messages.length)
        found = await peekMessages(before.source, PAGE, undefined, found.messages);
      if (looked === before) looked = found.messages.length > 0 ? { ...before, ...found } : undefined;
    });
  }
</script>

<Title title={t('page.dead_letters')} />
<p class="lead">{t('dead_letters.about')}</p>

<Failure error={rows.error ?? looking.error} />
{#if !rows.data && !rows.error}
  <Loading />
{:else if rows.data?.length === 0}
  <p class="empty">{t(session.isAdministrator ? 'dead_letters.none' : 'dead_letters.none.readable')}</p>
{:else if rows.data}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('dead_letters.from')}</th>
          <th scope="col">{t('reason')}</th>
          <th scope="col" class="number">{t('messages')}</th>
          <th scope="col">{t('dead_letters.newest')}</th>
          <th scope="col">{t('dead_letters.in')}</th>
          <th scope="col"><span class="hidden">{t('change')}</span></th>
        </tr>
      </thead>
      <tbody>
        {#each rows.data as row (keyOf(row))}
          {const total = $derived(count(row.messages) + (row.has_more ? '+' : ''))}
          <tr>
            <th scope="row">
              <a
                class="name"
                href={to([row.kind === 'topic' ? 'groups' : 'queues', row.vhost, row.dead_lettered_in])}
              >
                {row.dead_lettered_in}
              </a>
              {#if hasVhosts}<div class="none">{t('vhost')} <span class="name">{row.vhost}</span></div>{/if}
            </th>
            <td>{t(`reason.${row.reason}`)}</td>
            <td class="number">{total}</td>
            <td><Time at={row.newest_ms} /></td>
            <td>
              <a class="name" href={to([row.kind === 'topic' ? 'topics' : 'queues', row.vhost, row.queue])}>
                {row.queue}
              </a>
            </td>
            <td class="actions">
              <button class="quiet" aria-expanded={looked?.key === keyOf(row)} onclick={() => toggle(row)}>
                {t('look')}
              </button>
              {#if mayMove(row.vhost)}<button
                  class="quiet"
                  onclick={() => (order = { ...sourceOf(row), verb: 'retry' })}
                >
                  {t('retry')}
                </button>{/if}
              {#if row.kind === 'queue'}
                <button
                  class="quiet"
                  onclick={() => (order = { ...sourceOf(row), verb: 'delete', name: row.dead_lettered_in })}
                >
                  {t('delete')}
                </button>
              {/if}
            </td>
          </tr>
          {#if looked?.key === keyOf(row)}
            {const shown = $derived(looked.messages)}
            <tr>
              <td colspan="6">
                <MessageList
                  messages={shown}
                  vhost={row.vhost}
                  queue={row.queue}
                  ontransfer={(chosen) => (order = chosen)}
                />
                {#if !looked.isComplete && (row.has_more || shown.length < row.messages)}
                  <div class="tools">
                    {t('dead_letters.shown', { count: shown.length, all: total })}
                    <button disabled={looking.isRunning} onclick={() => lookFurther(row, shown)}>
                      {t('messages.next')}
                    </button>
                  </div>
                {/if}
              </td>
            </tr>
          {/if}
        {/each}
      </tbody>
    </table>
  </div>
{/if}

{#if order}<TransferDialog {order} onclose={() => (order = undefined)} ondone={reload} />{/if}
