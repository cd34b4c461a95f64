<!-- One connection, with what the client says about itself: foreign text. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { ConsumerRow, StreamConsumerRow, StreamPublisherRow } from '../lib/answers';
  import { get, path, request, utf8 } from '../lib/api';
  import { bytes, count, rate } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import { notify } from '../lib/notices.svelte';
  import { type Channel, clientName, type Connection, type Consumer, protocolName } from '../lib/objects';
  import { go, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import State from '../parts/ConnectionState.svelte';
  import Consumers from '../parts/Consumers.svelte';
  import Dialog from '../parts/Dialog.svelte';
  import Failure from '../parts/Failure.svelte';
  import GroupMembers from '../parts/GroupMembers.svelte';
  import Links from '../parts/SessionLinks.svelte';
  import StreamClients from '../parts/StreamClients.svelte';
  import Time from '../parts/Time.svelte';
  import Title from '../parts/Title.svelte';
  import Values from '../parts/Values.svelte';

  const { name }: { name: string } = $props();
  const url = `/connections${path(name)}`;
  const connection = live((signal) => get<Connection>(url, signal));
  const channels = live((signal) => get<Channel[]>(`${url}/channels`, signal));
  const ofThis = new URLSearchParams({ connection: name }).toString();
  const consumers = live((signal) => get<Consumer[]>(`/consumers?${ofThis}`, signal));

  const isRocketmq = $derived(connection.data?.protocol === 'RocketMQ');
  const members = live(async (signal) =>
    isRocketmq ? get<ConsumerRow[]>(`/troika${url}/members`, signal) : [],
  );

  const streamVhost = $derived(connection.data?.protocol === 'stream' && connection.data.vhost);
  const streams = live(async (signal) => {
    if (!streamVhost) return {};
    const own = `/stream/connections${path(streamVhost, name)}`;
    return {
      publishers: await get<StreamPublisherRow[]>(`${own}/publishers`, signal),
      consumers: await get<StreamConsumerRow[]>(`${own}/consumers`, signal),
    };
  });

  const closing = new Action();
  let isClosing = $state(false);
  let reason = $state('');

  async function close(event: SubmitEvent) {
    event.preventDefault();
    const headers: Record<string, string> = reason ? { 'X-Reason': utf8(reason) } : {};
    if (!(await closing.run(() => request('DELETE', url, undefined, { headers })))) return;
    notify(t('connection.closed'));
    go(['connections']);
  }
</script>

<Title
  title={connection.data ? clientName(connection.data) : name}
  parent={{ label: t('page.connections'), href: to(['connections']) }}
>
  {#snippet about()}<span class="name">{name}</span>{/snippet}
  {#snippet actions()}
    {#if session.isAdministrator || connection.data?.user === session.user?.name}<button
        class="danger"
        onclick={() => (isClosing = true)}
      >
        {t('connection.close')}
      </button>{/if}
  {/snippet}
</Title>

<Failure error={connection.error} />
{#if connection.data}
  {const data = $derived(connection.data)}
  <dl class="figures">
    <div>
      <dt>{t('state')}</dt>
      <dd><State state={data.state} /></dd>
    </div>
    <div>
      <dt>{t('received')}</dt>
      <dd>{bytes(data.recv_oct)}</dd>
    </div>
    <div>
      <dt>{t('sent')}</dt>
      <dd>{bytes(data.send_oct)}</dd>
    </div>
    <div>
      <dt>{t('connected')}</dt>
      <dd><Time at={data.connected_at} /></dd>
    </div>
  </dl>
  <section>
    <dl class="values">
      <dt>{t('protocol')}</dt>
      <dd>{protocolName(data)}</dd>
      {#if data.container_id}<dt>{t('connection.container')}</dt>
        <dd class="name">{data.container_id}</dd>{/if}
      <dt>{t('user')}</dt>
      <dd>{data.user}</dd>
      {#if data.backend}<dt>{t('connection.backend')}</dt>
        <dd>{data.backend}</dd>{/if}
      <dt>{t('vhost')}</dt>
      <dd>{data.vhost ?? '–'}</dd>
      <dt>{t('nodes.node')}</dt>
      <dd class="name">{data.node}</dd>
      <dt>{t('encryption')}</dt>
      <dd>{data.ssl ? (data.ssl_protocol ?? 'TLS') : t('encryption.none')}</dd>
      {#if data.auth_mechanism}<dt>{t('authentication')}</dt>
        <dd>{data.auth_mechanism}</dd>{/if}
      {#if data.timeout !== undefined}<dt>{t('heartbeat')}</dt>
        <dd>{data.timeout} {t('unit.second')}</dd>{/if}
    </dl>
  </section>

  {#if channels.data && channels.data.length > 0}
    <section>
      <h2>{t('channels')}</h2>
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('channel')}</th>
              <th scope="col" class="number">{t('rate.in')}</th>
              <th scope="col" class="number">{t('rate.out')}</th>
              <th scope="col" class="number">{t('unacknowledged')}</th>
              <th scope="col" class="number">{t('unconfirmed')}</th>
              <th scope="col" class="number">{t('consumers')}</th>
            </tr>
          </thead>
          <tbody>
            {#each channels.data as channel (channel.number)}
              <tr>
                <th scope="row">{channel.number}</th>
                <td class="number">{rate(channel.message_stats?.publish_details?.rate)}</td>
                <td class="number">{rate(channel.message_stats?.deliver_get_details?.rate)}</td>
                <td class="number">{count(channel.messages_unacknowledged)}</td>
                <td class="number">{count(channel.messages_unconfirmed)}</td>
                <td class="number">{count(channel.consumer_count)}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    </section>
  {/if}

  {#if data.container_id !== undefined}<Links {url} />{/if}
  <StreamClients {...streams.data} hasStreams />

  <section>
    <h2>{t('consumers')}</h2>
    {#if members.data?.length}
      <GroupMembers vhost={data.vhost ?? '/'} members={members.data} hasGroups />
    {:else}
      <Consumers consumers={consumers.data ?? []} none={t('connection.consumers.none')} hasQueues />
    {/if}
  </section>
  <section>
    <h2>{t('connection.properties')}</h2>
    <Values values={data.client_properties} none={t('connection.properties.none')} />
  </section>
{/if}

{#if isClosing}
  <Dialog title={t('connection.close')} onclose={() => (isClosing = false)}>
    <form onsubmit={close}>
      <p>{t('connection.close.loss')}</p>
      <Failure error={closing.error} />
      <label><span>{t('connection.close.reason')}</span><input bind:value={reason} /></label>
      <div class="buttons">
        <button type="button" onclick={() => (isClosing = false)}>{t('cancel')}</button>
        <button class="danger" disabled={closing.isRunning}>{t('connection.close')}</button>
      </div>
    </form>
  </Dialog>
{/if}
