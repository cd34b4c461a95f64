<!-- Stored messages with the beginning of their bodies. One at a time is shown whole. -->
<script lang="ts">
  import { readable } from '../lib/body';
  import { bytes, count } from '../lib/format';
  import { asDeadLetter, type StoredMessage, type TransferOrder } from '../lib/messages';
  import { withVhost } from '../lib/objects';
  import { movesIn } from '../lib/rights';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Icon from './Icon.svelte';
  import Message from './Message.svelte';
  import Time from './Time.svelte';

  interface Props {
    messages: StoredMessage[];
    /** That of messages that name none. */
    vhost: string;
    /** The queue or topic of messages that name none. */
    queue: string | undefined;
    /** The user wants to retry one dead letter, or has selected messages of `queue`. */
    ontransfer?: (order: TransferOrder) => void;
    /** The user wants to see one message whole. */
    onopen?: () => void;
    /** The messages are from several queues. */
    hasPlaces?: boolean;
  }
  const { messages, vhost, queue, ontransfer, onopen, hasPlaces = false }: Props = $props();
  const BEGINNING = 160;
  /** Then the columns have RocketMQ's words. */
  const isRocketmq = $derived(messages.length > 0 && messages.every(({ rocketmq }) => rocketmq));
  const isHistory = $derived(messages.every(({ settlement }) => settlement));
  /** The key of the message that is shown whole. */
  let open = $state<string | undefined>();
  let ticked = $state<string[]>([]);
  const chosen = $derived(messages.filter(({ id }) => ticked.includes(id)));
  const isDead = (message: StoredMessage) => asDeadLetter(message, vhost, queue) !== undefined;
  /** The ids of messages in topics have a dot. These cannot be removed. */
  const isTopic = $derived(messages.some(({ id }) => id.includes('.')));
  const canChoose = $derived(ontransfer && queue !== undefined && (!isTopic || messages.every(isDead)));
  const mayMove = movesIn(() => (canChoose ? [vhost] : []));
  let chooseAll = $state<HTMLElement>();

  function transfer(order: TransferOrder) {
    // The pressed button leaves with its messages, so the dialog gives the focus back to this box.
    chooseAll?.focus({ preventScroll: true });
    ontransfer?.(order);
  }

  function transferChosen(verb: TransferOrder['verb']) {
    transfer({ verb, vhost, queue: queue ?? '', selection: { rows: chosen.map(({ id }) => id) } });
  }

  function toggle(key: string) {
    open = open === key ? undefined : key;
    if (open) onopen?.();
  }

  function beginning({ payload, payload_encoding, jms }: StoredMessage): string {
    if (jms?.entries.length) {
      const texts = jms.entries.map(({ name, value }) =>
        jms.class === 'MapMessage' ? `${name}=${value}` : value,
      );
      return texts.join(', ').slice(0, BEGINNING);
    }
    return payload_encoding === 'string' ? readable(payload).slice(0, BEGINNING) : t('message.binary');
  }
  const keyOf = ({ vhost, queue, topic, id }: StoredMessage) => JSON.stringify([vhost, queue, topic, id]);
  /** A delayed message is in no queue yet. */
  function place(message: StoredMessage): { kind: string; name: string } {
    const { topic, queue, exchange, routing_key } = message;
    if (topic !== undefined) return { kind: 'topics', name: topic };
    if (queue === undefined && exchange) return { kind: 'exchanges', name: exchange };
    return { kind: 'queues', name: queue ?? routing_key };
  }
</script>

{#if canChoose}
  {const verb = $derived((chosen.length > 0 ? chosen : messages).every(isDead) ? 'retry' : 'move')}
  <div class="tools" role="group" aria-label={t('messages.chosen', { count: chosen.length })}>
    <label class="check">
      <input
        type="checkbox"
        bind:this={chooseAll}
        checked={chosen.length === messages.length}
        onchange={(event) => (ticked = event.currentTarget.checked ? messages.map(({ id }) => id) : [])}
      />
      {t('messages.choose.all')}
    </label>
    {#if chosen.length > 0}
      {t('messages.chosen', { count: chosen.length })}
      {#if mayMove(vhost)}<button onclick={() => transferChosen(verb)}>{t(verb)}</button>{/if}
      {#if !isTopic}<button onclick={() => transferChosen('delete')}>{t('delete')}</button>{/if}
    {/if}
  </div>
{/if}
<div class="scroll" {@attach scrollsByKeys}>
  <table>
    <thead>
      <tr>
        <th scope="col">{t(isHistory ? 'kept.at' : 'received.at')}</th>
        {#if hasPlaces}<th scope="col">{t('message.place')}</th>{/if}
        <th scope="col">{t('body')}</th>
        <th scope="col">{t(isRocketmq ? 'rocketmq.tag' : 'routing_key')}</th>
        {#if isRocketmq}
          <th scope="col">{t('rocketmq.keys')}</th>
          <th scope="col" class="number">{t('partition')}</th>
          <th scope="col" class="number">{t('rocketmq.offset')}</th>
        {/if}
        <th scope="col" class="number">{t('size')}</th>
      </tr>
    </thead>
    <tbody>
      {#each messages as message (keyOf(message))}
        {const key = $derived(keyOf(message))}
        <tr>
          <th scope="row" class="when">
            {#if canChoose}
              <input
                type="checkbox"
                value={message.id}
                bind:group={ticked}
                aria-label={t('messages.choose')}
              />
            {/if}
            <button type="button" class="quiet" aria-expanded={open === key} onclick={() => toggle(key)}>
              <Icon name={open === key ? 'down' : 'right'} />
              <Time at={isHistory ? message.settlement?.at_ms : message.received_ms} />
            </button>
          </th>
          {#if hasPlaces}
            {const { kind, name } = $derived(place(message))}
            <td class="place">
              <a class="name" href={to([kind, message.vhost ?? vhost, name])}>
                {withVhost(name, message.vhost)}
              </a>
            </td>
          {/if}
          <td class="beginning"><code class="name">{beginning(message)}</code></td>
          <td class="key"><span class="name">{message.routing_key}</span></td>
          {#if isRocketmq}
            <td class="key"><span class="name">{message.rocketmq?.keys.join(' ')}</span></td>
            <td class="number">{count(message.rocketmq?.queue_id)}</td>
            <td class="number">{count(message.rocketmq?.queue_offset)}</td>
          {/if}
          <td class="number">{bytes(message.payload_bytes)}</td>
        </tr>
        {#if open === key}
          {const letter = $derived(message.settlement ? undefined : asDeadLetter(message, vhost, queue))}
          <tr class="whole">
            <td colspan={4 + (hasPlaces ? 1 : 0) + (isRocketmq ? 3 : 0)}>
              <Message
                {message}
                queue={message.queue ?? message.topic ?? queue}
                vhost={message.vhost ?? vhost}
                onretry={letter && ontransfer && (() => transfer({ ...letter, verb: 'retry' }))}
              />
            </td>
          </tr>
        {/if}
      {/each}
    </tbody>
  </table>
</div>

<style>
  .when {
    white-space: nowrap;
  }
  .when button {
    margin-block: -0.2rem;
    padding-left: 0;
  }
  /* The body takes all room that the other columns do not claim. */
  .place a {
    display: block;
    width: max-content;
    max-width: min(20rem, 30vw);
  }
  .key {
    max-width: 14rem;
    overflow: hidden;
    text-overflow: ellipsis;
    white-space: nowrap;
  }
  .beginning {
    width: 100%;
  }
  .beginning code {
    display: -webkit-box;
    max-height: 1.5em;
    overflow: hidden;
    -webkit-box-orient: vertical;
    -webkit-line-clamp: 1;
    line-clamp: 1;
  }
  .whole:hover {
    background: none;
  }
</style>
