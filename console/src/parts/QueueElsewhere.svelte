<!-- The messages of a queue that are not in it: those that are not due yet, and its dead letters. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { get, path } from '../lib/api';
  import { count, exactTime } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import { type DeadLetterCount, listScheduled } from '../lib/messages';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t, wordOr } from '../lib/words.svelte';

  interface Props {
    vhost: string;
    name: string;
    /** Changes whenever a message enters or leaves the queue. */
    activity: string;
  }
  const { vhost, name, activity }: Props = $props();
  /** Both lists read messages. */
  const PAUSE_MS = 60_000;
  const COUNTED_MAX = 1000;

  const scheduled = polled(async (signal) => {
    const wanted = { vhost, to: `queue://${name}`, limit: COUNTED_MAX, body_bytes: 0 };
    return session.isAdministrator ? listScheduled(wanted, signal) : undefined;
  }, PAUSE_MS);
  /** The activity at the last survey, if that found no dead letters. */
  let withoutDead: string | undefined;
  const dead = polled(async (signal) => {
    // The server surveys all queues for this, and an idle queue gets no dead letters.
    const asked = untrack(() => activity);
    if (asked === withoutDead) return [];
    const all = await get<DeadLetterCount[]>(`/troika/dead-letters${path(vhost)}`, signal);
    const own = all.filter((row) => row.kind === 'queue' && row.dead_lettered_in === name);
    withoutDead = own.length === 0 ? asked : undefined;
    return own;
  }, PAUSE_MS);
  const due = $derived(scheduled.data?.messages ?? []);
</script>

{#if due.length > 0 || dead.data?.length}
  <section>
    <h2>{t('queue.elsewhere')}</h2>
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <tbody>
          {#if due.length > 0}
            <tr>
              <th scope="row">{t('scheduled')}</th>
              <td class="number">{count(due.length)}{scheduled.data?.complete ? '' : '+'}</td>
              <td>{t('queue.due', { time: exactTime(due[0]?.delayed_until_ms) })}</td>
              <td class="actions">
                <a href={to(['messages'], { view: 'scheduled', vhost, to: `queue://${name}` })}>
                  {t('look')}
                </a>
              </td>
            </tr>
          {/if}
          {#each dead.data ?? [] as row, at (at)}
            <tr>
              <th scope="row">{t('page.dead_letters')}</th>
              <td class="number">{count(row.messages)}{row.has_more ? '+' : ''}</td>
              <td>
                {wordOr(`reason.${row.reason}`, row.reason)} · {t('dead_letters.in')}
                <a class="name" href={to(['queues', vhost, row.queue])}>{row.queue}</a>
              </td>
              <td class="actions"><a href={to(['dead-letters'])}>{t('look')}</a></td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </section>
{/if}

<style>
  th,
  .number {
    width: 1%;
    white-space: nowrap;
  }
</style>
