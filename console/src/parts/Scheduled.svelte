<!-- Messages that are not due yet, of all protocols. -->
<script lang="ts">
  import { duration, exactTime } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import { cancelScheduled, jmsDestination, listScheduled, type StoredMessage } from '../lib/messages';
  import { change, route } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Failure from './Failure.svelte';
  import Message from './Message.svelte';

  const LIMIT = 50;
  /** Each list reads the index of all scheduled messages. */
  const PAUSE_MS = 10_000;
  /** The page of a queue links to its own. */
  const only = $derived(route.query.get('to') ?? undefined);
  const vhost = $derived(only && (route.query.get('vhost') ?? undefined));
  const found = polled((signal) => listScheduled({ limit: LIMIT, vhost, to: only }, signal), PAUSE_MS);
  /** The id of the message that is shown whole. */
  let open = $state<string | undefined>();
  let chosen = $state.raw<StoredMessage | undefined>();

  const destination = (message: StoredMessage) => jmsDestination(message) ?? message.exchange;

  function repetition({ schedule }: StoredMessage): string {
    if (!schedule) return '';
    const period = duration(schedule.period_ms);
    const parts = schedule.cron ? [`${schedule.cron} (${schedule.time_zone})`] : [];
    if (schedule.repeats < 0) parts.push(t('scheduled.endless', { period }));
    if (schedule.repeats > 0) parts.push(t('scheduled.times', { count: schedule.repeats, period }));
    return parts.join(': ');
  }
</script>

<p class="none">
  {t('scheduled.about')}
  {#if only}
    <span class="name">{t('scheduled.only', { name: only })}</span>
    <button onclick={() => change({ to: undefined })}>{t('topology.all')}</button>
  {/if}
</p>
<Failure error={found.error} />
{#if found.data?.messages.length === 0}
  <p class="empty">{t('scheduled.none')}</p>
{:else if found.data}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('scheduled.due')}</th>
          <th scope="col">{t('scheduled.to')}</th>
          <th scope="col">{t('vhost')}</th>
          <th scope="col">{t('scheduled.repeats')}</th>
          <th scope="col"><span class="hidden">{t('change')}</span></th>
        </tr>
      </thead>
      <tbody>
        {#each found.data.messages as message (message.id)}
          <tr>
            <th scope="row">{exactTime(message.delayed_until_ms)}</th>
            <td><span class="name">{destination(message)}</span></td>
            <td><span class="name">{message.vhost ?? ''}</span></td>
            <td><span class="name">{repetition(message)}</span></td>
            <td class="actions">
              <button
                class="quiet"
                aria-expanded={open === message.id}
                onclick={() => (open = open === message.id ? undefined : message.id)}
              >
                {t('look')}
              </button>
              <button class="quiet" onclick={() => (chosen = message)}>{t('scheduled.cancel')}</button>
            </td>
          </tr>
          {#if open === message.id}
            <tr>
              <td colspan="5"><Message {message} vhost={message.vhost ?? '/'} /></td>
            </tr>
          {/if}
        {/each}
      </tbody>
    </table>
  </div>
  {#if !found.data.complete}
    <p class="none">
      {only
        ? t('scheduled.first', { count: found.data.messages.length })
        : t('scheduled.more', { count: found.data.examined })}
    </p>
  {/if}
{/if}

{#if chosen}
  {const message = $derived(chosen)}
  <Confirm
    vhost={message.vhost ?? undefined}
    title={t('scheduled.cancel.title')}
    loss={t('scheduled.cancel.loss', { name: destination(message) })}
    verb={t('scheduled.cancel')}
    done={t('scheduled.cancelled')}
    run={() => cancelScheduled(message)}
    ondone={() => found.reload()}
    onclose={() => (chosen = undefined)}
  />
{/if}
