<!-- What could not be processed: why, and what to do with it. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { count } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import {
    countDeadLetters,
    type DeadLetterCount,
    deleteMessages,
    peekMessages,
    type Source,
    type StoredMessage,
  } from '../lib/messages';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Failure from '../parts/Failure.svelte';
  import Loading from '../parts/Loading.svelte';
  import MessageList from '../parts/MessageList.svelte';
  import Time from '../parts/Time.svelte';
  import Title from '../parts/Title.svelte';
  import TransferDialog from '../parts/TransferDialog.svelte';

  const LOOK_MAX = 20;
  const rows = live((signal) => countDeadLetters(signal));
  const keyOf = ({ vhost, kind, queue, dead_lettered_in, reason }: DeadLetterCount) =>
    JSON.stringify([vhost, kind, queue, dead_lettered_in, reason]);

  let chosen = $state.raw<{ row: DeadLetterCount; what: 'retry' | 'delete' } | undefined>();
  let looked = $state.raw<{ key: string; messages: StoredMessage[] } | undefined>();
  let letter = $state.raw<Source | undefined>();
  const looking = new Action();

  /** Those of RocketMQ are in a topic of their own. */
  function sourceOf({ vhost, queue, kind, dead_lettered_in, reason }: DeadLetterCount): Source {
    return { vhost, queue, selection: kind === 'topic' ? {} : { dead_lettered_in, reason } };
  }

  async function look(row: DeadLetterCount) {
    const key = keyOf(row);
    if (looked?.key === key) {
      looked = undefined;
      return;
    }
    await looking.run(async () => {
      const { messages } = await peekMessages(sourceOf(row), LOOK_MAX);
      looked = { key, messages };
    });
  }

  function reload() {
    looked = undefined;
    return rows.reload();
  }
</script>

<Title title={t('page.dead_letters')} />
<p class="lead">{t('dead_letters.about')}</p>

<Failure error={rows.error ?? looking.error} />
{#if !rows.data && !rows.error}
  <Loading />
{:else if rows.data?.length === 0}
  <p class="empty">{t('dead_letters.none')}</p>
{:else if rows.data}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('dead_letters.from')}</th>
          <th scope="col">{t('reason')}</th>
          <th scope="col" class="number">{t('messages')}</th>
          <th scope="col" class="wide">{t('dead_letters.newest')}</th>
          <th scope="col" class="wide">{t('dead_letters.in')}</th>
          <th scope="col"><span class="hidden">{t('change')}</span></th>
        </tr>
      </thead>
      <tbody>
        {#each rows.data as row (keyOf(row))}
          <tr>
            <th scope="row">
              <a
                class="name"
                href={to([row.kind === 'topic' ? 'groups' : 'queues', row.vhost, row.dead_lettered_in])}
              >
                {row.dead_lettered_in}
              </a>
            </th>
            <td>{t(`reason.${row.reason}`)}</td>
            <td class="number">{count(row.messages)}{row.has_more ? '+' : ''}</td>
            <td class="wide"><Time at={row.newest_ms} /></td>
            <td class="wide">
              <a class="name" href={to([row.kind === 'topic' ? 'topics' : 'queues', row.vhost, row.queue])}>
                {row.queue}
              </a>
            </td>
            <td class="actions">
              <button class="quiet" aria-expanded={looked?.key === keyOf(row)} onclick={() => look(row)}>
                {t('look')}
              </button>
              <button class="quiet" onclick={() => (chosen = { row, what: 'retry' })}>{t('retry')}</button>
              {#if row.kind === 'queue'}
                <button class="quiet" onclick={() => (chosen = { row, what: 'delete' })}>
                  {t('delete')}
                </button>
              {/if}
            </td>
          </tr>
          {#if looked?.key === keyOf(row)}
            <tr>
              <td colspan="6">
                <MessageList
                  messages={looked.messages}
                  vhost={row.vhost}
                  queue={row.queue}
                  onretry={(one) => (letter = one)}
                />
              </td>
            </tr>
          {/if}
        {/each}
      </tbody>
    </table>
  </div>
{/if}

{#if letter}
  <TransferDialog
    source={letter}
    expected={1}
    hasOrigin
    onclose={() => (letter = undefined)}
    ondone={reload}
  />
{:else if chosen?.what === 'retry'}
  <TransferDialog
    source={sourceOf(chosen.row)}
    expected={chosen.row.messages}
    hasOrigin
    onclose={() => (chosen = undefined)}
    ondone={reload}
  />
{:else if chosen}
  {const { row } = $derived(chosen)}
  <Confirm
    title={t('dead_letters.delete.title')}
    loss={t('dead_letters.delete.loss', { count: row.messages, reason: t(`reason.${row.reason}`) })}
    name={row.dead_lettered_in}
    verb={t('delete')}
    done={t('dead_letters.deleted', { count: row.messages })}
    run={() => deleteMessages(sourceOf(row))}
    ondone={reload}
    onclose={() => (chosen = undefined)}
  />
{/if}
