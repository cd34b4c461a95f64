<!-- Who is connected, from where, and how much they send. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { bytes, count } from '../lib/format';
  import { Listing, type Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { clientName, type Connection, protocolName } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import NameFilter from '../parts/NameFilter.svelte';
  import Pager from '../parts/Pager.svelte';
  import SortHeader from '../parts/SortHeader.svelte';
  import State from '../parts/ConnectionState.svelte';
  import Time from '../parts/Time.svelte';
  import Title from '../parts/Title.svelte';

  const list = new Listing('-connected_at', 'client');
  const rows = live((signal) => get<Page<Connection>>(`/connections?${list.parameters()}`, signal));
  const none = $derived(session.isMonitoring ? 'connections.empty' : 'connections.empty.own');
</script>

<Title title={t('page.connections')} />
<div class="tools"><NameFilter /></div>

<Failure error={rows.error} />
{#if rows.data}
  {#if rows.data.items.length === 0}
    <p class="empty">{rows.data.total_count === 0 ? t(none) : t('filter.empty')}</p>
  {:else}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <SortHeader {list} field="client" label={t('client')} />
            <SortHeader {list} field="protocol" label={t('protocol')} />
            <SortHeader {list} field="user" label={t('user')} />
            <SortHeader {list} field="vhost" label={t('vhost')} />
            <SortHeader {list} field="node" label={t('nodes.node')} />
            <SortHeader {list} field="state" label={t('state')} />
            <SortHeader {list} field="channels" label={t('channels')} isNumber />
            <SortHeader {list} field="recv_oct_details.rate" label={t('received')} isNumber />
            <SortHeader {list} field="send_oct_details.rate" label={t('sent')} isNumber />
            <SortHeader {list} field="connected_at" label={t('connected')} isNumber />
          </tr>
        </thead>
        <tbody>
          {#each rows.data.items as row, at (at)}
            <tr>
              <th scope="row">
                <a class="name" href={to(['connections', row.name])}>{clientName(row)}</a>
                <small class="name">{row.peer_host}:{row.peer_port}</small>
              </th>
              <td>
                {protocolName(row)}
                {#if row.ssl}<Icon name="lock" label={row.ssl_protocol ?? 'TLS'} />{/if}
              </td>
              <td class="name">{row.user}{row.backend ? ` (${row.backend})` : ''}</td>
              <td class="name">{row.vhost ?? '–'}</td>
              <td class="name">{row.node}</td>
              <td><State state={row.state} /></td>
              <td class="number">{count(row.protocol.startsWith('AMQP') ? row.channels : undefined)}</td>
              <td class="number">{bytes(row.recv_oct_details?.rate)}/s</td>
              <td class="number">{bytes(row.send_oct_details?.rate)}/s</td>
              <td class="number"><Time at={row.connected_at} /></td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    <Pager page={rows.data} />
  {/if}
{/if}
