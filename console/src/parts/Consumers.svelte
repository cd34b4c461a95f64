<script lang="ts">
  import { count } from '../lib/format';
  import type { Consumer } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';

  interface Props {
    consumers: Consumer[];
    none: string;
    /** Each row names its queue. */
    hasQueues?: boolean;
  }
  const { consumers, none, hasQueues = false }: Props = $props();
  const hasSelectors = $derived(consumers.some(({ selector }) => selector));
</script>

{#if consumers.length === 0}
  <p class="none">{none}</p>
{:else}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('consumer')}</th>
          <th scope="col">{hasQueues ? t('kind.queue') : t('client')}</th>
          {#if hasSelectors}<th scope="col">{t('messages.selector')}</th>{/if}
          <th scope="col">{t('user')}</th>
          <th scope="col">{t('acknowledges')}</th>
          <th scope="col" class="number">{t('prefetch')}</th>
        </tr>
      </thead>
      <tbody>
        {#each consumers as consumer, at (at)}
          {const { channel_details: channel, queue } = $derived(consumer)}
          <tr>
            <th scope="row" class="name">{consumer.consumer_tag}</th>
            <td class="name">
              {#if hasQueues}
                <a href={to(['queues', queue.vhost, queue.name])}>{queue.name}</a>
              {:else}
                <a href={to(['connections', channel.connection_name])}>
                  {consumer.client || channel.connection_name}
                </a>
              {/if}
            </td>
            {#if hasSelectors}<td class="name"><code>{consumer.selector ?? '–'}</code></td>{/if}
            <td class="name">{channel.user}</td>
            <td>{t(consumer.ack_required ? 'yes' : 'no')}</td>
            <td class="number">
              {consumer.prefetch_count === 0 ? t('unlimited') : count(consumer.prefetch_count)}
            </td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
{/if}
