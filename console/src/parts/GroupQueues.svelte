<!-- The queues that a group reads: its offset in each, and the member that has it. -->
<script lang="ts">
  import type { GroupQueueRow } from '../lib/answers';
  import { count } from '../lib/format';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';

  const { vhost, queues }: { vhost: string; queues: GroupQueueRow[] } = $props();
  const ROWS_MAX = 200;
  const hasBrokers = $derived(queues.some(({ broker }) => broker !== queues[0]?.broker));
  const hasInFlight = $derived(queues.some(({ in_flight }) => in_flight > 0));
  /** If not all fit, those with the most lag. */
  const shown = $derived(
    queues.length > ROWS_MAX
      ? queues.toSorted((one, other) => (other.lag ?? 0) - (one.lag ?? 0)).slice(0, ROWS_MAX)
      : queues,
  );
</script>

<div class="scroll" {@attach scrollsByKeys}>
  <table>
    <thead>
      <tr>
        <th scope="col">{t('kind.topic')}</th>
        {#if hasBrokers}<th scope="col">{t('broker.name')}</th>{/if}
        <th scope="col" class="number">{t('partition')}</th>
        <th scope="col" class="number">{t('offset.broker')}</th>
        <th scope="col" class="number">{t('offset.consumer')}</th>
        <th scope="col" class="number">{t('lag')}</th>
        {#if hasInFlight}<th scope="col" class="number">{t('group.in_flight')}</th>{/if}
        <th scope="col">{t('group.member')}</th>
      </tr>
    </thead>
    <tbody>
      {#each shown as row (`${row.topic} ${row.broker} ${row.queue}`)}
        <tr>
          <th scope="row"><a class="name" href={to(['topics', vhost, row.topic])}>{row.topic}</a></th>
          {#if hasBrokers}<td class="name">{row.broker}</td>{/if}
          <td class="number">{row.queue}</td>
          <td class="number">{count(row.broker_offset)}</td>
          <td class="number">{count(row.consumer_offset)}</td>
          <td class="number">{count(row.lag)}</td>
          {#if hasInFlight}<td class="number">{count(row.in_flight)}</td>{/if}
          <td class={['name', { none: !row.member }]}>{row.member ?? '–'}</td>
        </tr>
      {/each}
    </tbody>
  </table>
</div>
{#if shown.length < queues.length}
  <p class="none">{t('group.queues.cut', { shown: count(shown.length), all: count(queues.length) })}</p>
{/if}
