<!-- One stored message: its story, its properties and its body. All of it is foreign text. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { type BodyForm, bytesOf, formsOf, likelyForm, shownAs, textOf } from '../lib/body';
  import { bytes, count, exactTime } from '../lib/format';
  import { jmsDestination, rocketmqValues, sendAgain, type StoredMessage, wholeBody } from '../lib/messages';
  import { notify } from '../lib/notices.svelte';
  import { exchangeName } from '../lib/objects';
  import { movesIn, rightIn } from '../lib/rights';
  import { to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Copy from './Copy.svelte';
  import Failure from './Failure.svelte';
  import JmsFields from './JmsFields.svelte';
  import Time from './Time.svelte';
  import Values from './Values.svelte';

  interface Props {
    message: StoredMessage;
    vhost: string;
    /** The queue or topic that has it. */
    queue?: string | undefined;
    /** Only for a dead letter. */
    onretry?: (() => void) | undefined;
    /** Only for a retained message: its address in the API. */
    url?: string;
  }
  const { message, vhost, queue, onretry, url }: Props = $props();
  const mayWrite = rightIn('write');
  const mayMove = movesIn(() => (onretry ? [vhost] : []));
  const body = $derived(bytesOf(message.payload, message.payload_encoding));
  let chosen = $state<BodyForm | undefined>();
  const forms = $derived(formsOf(body));
  const form = $derived(forms.find((one) => one === chosen) ?? likelyForm(body));
  const shown = $derived(shownAs(body, form) ?? '');
  const isWhole = $derived(body.length >= message.payload_bytes);
  const properties = $derived.by(() => {
    const { headers: _, ...others } = message.properties;
    return others;
  });
  const jms = $derived(message.jms);
  const rocketmq = $derived(message.rocketmq);
  const isOfRocketmq = $derived(message.protocol === 'RocketMQ');
  const jmsHeaders = $derived(
    Object.fromEntries(
      (jms?.headers ?? []).map(({ name, type, value }) => [
        name,
        type === 'time' ? exactTime(Number(value)) : value,
      ]),
    ),
  );
  const jmsPlace = $derived(jms ? jmsDestination(message) : undefined);
  /** The server has no place from which it could read it again. */
  const isPassing = $derived(message.id.startsWith('.') && !url);
  /** A map or a stream is shown as its entries, until the user chooses a form. */
  const hasEntries = $derived(jms?.entry_count != null);
  const showsEntries = $derived(hasEntries && chosen === undefined);
  /** The ids of messages in topics begin with the number of their queue: `@3.1f`. */
  const isInQueue = $derived(message.state !== 'delayed' && !message.id.includes('.'));
  /** A message that is delayed or in a history is found by its id. */
  const ofTimeline = $derived(
    queue !== undefined && /^@[\da-f]/.test(message.id)
      ? { vhost, queue, row: message.id }
      : { id: message.properties.message_id },
  );
  let isResending = $state(false);
  const loading = new Action();

  async function download() {
    const whole = isWhole ? body : await wholeBody(message, vhost, queue, url);
    const link = document.createElement('a');
    link.href = URL.createObjectURL(new Blob([whole as BlobPart]));
    link.download = `message-${message.id.replace(/\W/g, '')}`;
    link.click();
    URL.revokeObjectURL(link.href);
  }

  async function resend() {
    const { queues } = await sendAgain(vhost, queue ?? '', message.id);
    const names = queues.filter(({ is_accepted }) => !is_accepted).map(({ name }) => name);
    notify(names.length > 0 ? t('message.resent.dropped', { names: names.join(', ') }) : t('message.resent'));
  }
</script>

<article>
  <div class="halves">
    <section>
      <h3 aria-level="2">{t('message.story')}</h3>
      <ol class="plain">
        <li>
          <Time at={message.received_ms} />
          {#if isOfRocketmq}
            {t('message.received.rocketmq', { topic: message.exchange })}
          {:else}
            {t(jmsPlace ? 'message.received.jms' : 'message.received', {
              exchange: exchangeName(message.exchange),
              key: jmsPlace ?? message.routing_key,
              protocol: message.protocol ?? '',
            })}
          {/if}
        </li>
        {#each message.dead_lettered.toReversed() as death, at (at)}
          <li>
            <Time at={death.first_ms} />
            <a class="name" href={to(['queues', vhost, death.queue])}>{death.queue}</a>:
            {t(`reason.${death.reason}`)}
            {#if death.count > 1}({t('times', { count: death.count })}){/if}
            {#if death.cause}<q class="name">{death.cause}</q>{/if}
          </li>
        {/each}
        {#if message.connection_name}
          <li>
            {t('message.holder')}
            <a class="name" href={to(['connections', message.connection_name])}>
              {message.client || message.connection_name}
            </a>
          </li>
        {:else if message.settlement}
          <li>
            <Time at={message.settlement.at_ms} />
            {t(message.settlement.rejected ? 'kept.rejected' : 'kept.acknowledged')}
          </li>
        {:else if message.state === 'delayed'}
          <li>{t('message.delayed', { time: exactTime(message.delayed_until_ms) })}</li>
        {:else if message.state}<li>{t(`message.state.${message.state}`)}</li>{/if}
        {#if message.redelivered}<li>{t('message.redelivered')}</li>{/if}
      </ol>
      {#if ofTimeline.row || ofTimeline.id}
        <a href={to(['messages'], { view: 'timeline', ...ofTimeline })}>{t('timeline.show')}</a>
      {/if}
    </section>
    {#if message.mqtt}
      <section>
        <h3 aria-level="2">MQTT</h3>
        <Values values={{ ...message.mqtt }} />
      </section>
    {/if}
    {#if rocketmq}
      <section>
        <h3 aria-level="2">RocketMQ</h3>
        <Values values={rocketmqValues(rocketmq)} />
      </section>
    {/if}
    {#if rocketmq && isOfRocketmq}
      <section>
        <h3 aria-level="2">{t('properties')}</h3>
        <Values values={rocketmq.properties} none={t('properties.none')} />
      </section>
    {:else if jms}
      <section>
        <h3 aria-level="2">{t('jms.headers')}</h3>
        <Values values={jmsHeaders} />
      </section>
      {#if jms.properties.length > 0}
        <section>
          <h3 aria-level="2">{t('properties')}</h3>
          <JmsFields fields={jms.properties} />
        </section>
      {/if}
    {:else}
      <section>
        <h3 aria-level="2">{t('properties')}</h3>
        <Values values={properties} none={t('properties.none')} />
      </section>
      {#if message.properties.headers && Object.keys(message.properties.headers).length > 0}
        <section>
          <h3 aria-level="2">{t('headers')}</h3>
          <Values values={message.properties.headers} />
        </section>
      {/if}
    {/if}
  </div>

  <div class="tools">
    <div class="tabs" role="group" aria-label={t('body')}>
      {#if hasEntries}
        <button type="button" aria-pressed={showsEntries} onclick={() => (chosen = undefined)}>
          {t('jms.entries')}
        </button>
      {/if}
      {#each forms as one (one)}
        <button type="button" aria-pressed={!showsEntries && form === one} onclick={() => (chosen = one)}>
          {t(`form.${one}`)}
        </button>
      {/each}
    </div>
    {#if jms}<span class="none">{jms.class}</span>{/if}
    <span class="none">{bytes(message.payload_bytes)}</span>
    <!-- The body as it is stored, without the indentation of the view. -->
    {#if isWhole}<Copy text={form === 'json' || form === 'xml' ? (textOf(body) ?? '') : shown} />{/if}
    <button
      type="button"
      class="quiet"
      onclick={() => loading.run(download)}
      disabled={loading.isRunning || (isPassing && !isWhole)}
    >
      {t('download')}
    </button>
    {#if onretry && mayMove(vhost)}
      <button type="button" class="quiet" onclick={onretry}>{t('message.resend')}</button>
    {:else if !onretry && isInQueue && mayWrite(vhost)}
      <button type="button" class="quiet" onclick={() => (isResending = true)}>
        {t('message.resend')}
      </button>
    {/if}
  </div>
  <Failure error={loading.error} />
  {#if jms && showsEntries}
    {#if jms.entries.length < (jms.entry_count ?? 0)}
      <p class="none">{t('jms.cut', { shown: count(jms.entries.length), all: count(jms.entry_count) })}</p>
    {/if}
    <JmsFields fields={jms.entries} isNumbered={jms.class === 'StreamMessage'} />
  {:else}
    {#if !isWhole}
      <p class="none">{t('message.cut', { shown: count(body.length), all: count(message.payload_bytes) })}</p>
    {/if}
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a region that scrolls) -->
    <pre tabindex="0" class="name">{shown}</pre>
  {/if}
</article>
{#if isResending}
  <Confirm
    {vhost}
    title={t('message.resend.title')}
    loss={t('message.resend.about', { exchange: exchangeName(message.exchange), key: message.routing_key })}
    verb={t('message.resend')}
    run={resend}
    onclose={() => (isResending = false)}
  />
{/if}

<style>
  article {
    /* It is in a cell, and must not widen the table. */
    contain: inline-size;
    padding: 1rem 0 1.5rem;
  }
  .halves {
    --label-width: 3rem;
    margin-bottom: 1.25rem;
  }
  .tools {
    margin-bottom: 0.5rem;
  }
  pre {
    max-height: 28rem;
    white-space: pre-wrap;
  }
</style>
