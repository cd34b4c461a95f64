<!-- MQTT's sessions, subscriptions and retained messages. Client ids, filters and topics are foreign text. -->
<script lang="ts">
  import type { MessageRow, MqttSessionRow, MqttSubscriptionRow, RetainedRow } from '../lib/answers';
  import { get, path, request } from '../lib/api';
  import { bytes, count, duration, exactTime } from '../lib/format';
  import { Listing, type Page } from '../lib/listing';
  import { polled } from '../lib/live.svelte';
  import { noneOf, rightIn } from '../lib/rights';
  import { change, route, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Failure from '../parts/Failure.svelte';
  import Message from '../parts/Message.svelte';
  import MqttPublishers from '../parts/MqttPublishers.svelte';
  import NameFilter from '../parts/NameFilter.svelte';
  import Pager from '../parts/Pager.svelte';
  import Title from '../parts/Title.svelte';

  const VIEWS = ['sessions', 'subscriptions', 'retained'] as const;
  /** Each list walks all objects of its kind. */
  const PAUSE_MS = 5000;
  const view = $derived(VIEWS.find((one) => one === route.query.get('view')) ?? 'sessions');
  const list = new Listing('name');

  const found = polled(async (signal) => {
    const loaded = view;
    const page = await get<Page<unknown>>(`/troika/mqtt/${loaded}?${list.parameters()}`, signal);
    return { view: loaded, page };
  }, PAUSE_MS);
  const page = $derived(found.data?.view === view ? found.data.page : undefined);

  /** The address of the retained message that is shown whole. */
  let open = $state<string | undefined>();
  const opened = polled(async (signal) => {
    const url = open;
    return url ? { url, message: await get<MessageRow>(url, signal) } : undefined;
  }, PAUSE_MS);

  let chosen = $state.raw<{ vhost: string; name: string; url: string } | undefined>();
  const [mayConfigure, mayWrite] = [rightIn('configure'), rightIn('write')];
  const urlOf = (...parts: string[]) => `/troika/mqtt${path(view, ...parts)}`;
</script>

{#snippet deletion(vhost: string, name: string, url: string)}
  {#if (view === 'sessions' ? mayConfigure : mayWrite)(vhost)}<button
      class="quiet"
      onclick={() => (chosen = { vhost, name, url })}
    >
      {t('delete')}
    </button>{/if}
{/snippet}

<Title title={t('page.mqtt')} />
<div class="tools">
  <div class="tabs" role="group" aria-label={t('kind')}>
    {#each VIEWS as one (one)}
      <button
        type="button"
        aria-pressed={one === view}
        onclick={() => change({ view: one, page: undefined, name: undefined })}
      >
        {t(`mqtt.${one}`)}
      </button>
    {/each}
  </div>
  <NameFilter />
</div>

<Failure error={found.error} />
{#if page?.items.length === 0}
  <p class="empty">{page.total_count === 0 ? noneOf(`mqtt.${view}.none`) : t('filter.empty')}</p>
{:else if page}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          {#if view === 'sessions'}
            <th scope="col">{t('client')}</th>
            <th scope="col">{t('state')}</th>
            <th scope="col">{t('mqtt.expiry')}</th>
            <th scope="col" class="number">{t('mqtt.subscriptions')}</th>
            <th scope="col" class="number">{t('ready')}</th>
          {:else if view === 'subscriptions'}
            <th scope="col">{t('mqtt.filter')}</th>
            <th scope="col">{t('client')}</th>
            <th scope="col" class="number">QoS</th>
          {:else}
            <th scope="col">{t('mqtt.topic')}</th>
            <th scope="col">{t('user')}</th>
            <th scope="col">{t('mqtt.expiry')}</th>
            <th scope="col" class="number">{t('size')}</th>
          {/if}
          <th scope="col">{t('vhost')}</th>
          <th scope="col"><span class="hidden">{t('change')}</span></th>
        </tr>
      </thead>
      <tbody>
        {#if view === 'sessions'}
          {#each page.items as MqttSessionRow[] as row, at (at)}
            <tr>
              <th scope="row">
                <a class="name" href={to(['queues', row.vhost, row.queue])}>{row.client_id}</a>
                {#if row.paused}<span class="badge">{t('paused')}</span>{/if}
              </th>
              <td>
                {#if row.connected}
                  <a href={to(['connections'], { name: row.client_id })}>
                    {t('member.connected')} · MQTT {row.version}
                  </a>
                {:else}{t('mqtt.absent')}{/if}
              </td>
              <td>{row.expiry_s == null ? t('mqtt.never') : duration(row.expiry_s * 1000)}</td>
              <td class="number">{count(row.subscriptions)}</td>
              <td class="number">{count(row.ready)}</td>
              <td class="name">{row.vhost}</td>
              <td class="actions">
                {@render deletion(row.vhost, row.client_id, urlOf(row.vhost, row.client_id))}
              </td>
            </tr>
          {/each}
        {:else if view === 'subscriptions'}
          {#each page.items as MqttSubscriptionRow[] as row, at (at)}
            <tr>
              <th scope="row" class="name">{row.filter}</th>
              <td><a class="name" href={to(['mqtt'], { name: row.client_id })}>{row.client_id}</a></td>
              <td class="number">{row.qos}</td>
              <td class="name">{row.vhost}</td>
              <td class="actions">
                {@render deletion(row.vhost, row.filter, urlOf(row.vhost, row.client_id, row.filter))}
              </td>
            </tr>
          {/each}
        {:else}
          {#each page.items as RetainedRow[] as row, at (at)}
            {const url = $derived(urlOf(row.vhost, row.topic))}
            <tr>
              <th scope="row" class="name">{row.topic}</th>
              <td class="name">{row.user}</td>
              <td>{row.expires_ms == null ? t('mqtt.never') : exactTime(row.expires_ms)}</td>
              <td class="number">{bytes(row.stored_bytes)}</td>
              <td class="name">{row.vhost}</td>
              <td class="actions">
                <button
                  class="quiet"
                  aria-expanded={open === url}
                  onclick={() => (open = open === url ? undefined : url)}
                >
                  {t('look')}
                </button>
                {@render deletion(row.vhost, row.topic, url)}
              </td>
            </tr>
            {#if open === url}
              <tr>
                <td colspan="6">
                  <Failure error={opened.error} />
                  {#if opened.data?.url === url}
                    <!-- An id with a dot marks a message that is in no queue. -->
                    <Message message={{ ...opened.data.message, id: '.' }} vhost={row.vhost} {url} />
                  {/if}
                </td>
              </tr>
            {/if}
          {/each}
        {/if}
      </tbody>
    </table>
  </div>
  <Pager {page} />
{/if}
{#if view === 'sessions'}<MqttPublishers name={list.name} />{/if}

{#if chosen}
  {const target = $derived(chosen)}
  <Confirm
    vhost={target.vhost}
    title={t('mqtt.delete', { name: target.name })}
    loss={t(`mqtt.${view}.loss`)}
    verb={t('delete')}
    done={t('deleted', { name: target.name })}
    run={() => request('DELETE', target.url)}
    ondone={() => found.reload()}
    onclose={() => (chosen = undefined)}
  />
{/if}
