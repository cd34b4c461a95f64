<!-- Connected MQTT clients without an expiry or a subscription. The server stores no session for them. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { bytes } from '../lib/format';
  import { PAGE_SIZE, type Page } from '../lib/listing';
  import { polled } from '../lib/live.svelte';
  import { type Connection, protocolName } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Time from './Time.svelte';

  /** `name` is a part of the client's id, user or address. */
  const { name }: { name: string } = $props();
  /** The list walks all connections. */
  const PAUSE_MS = 5000;
  const found = polled((signal) => {
    const query = new URLSearchParams({
      page: '1',
      page_size: String(PAGE_SIZE),
      sort: 'mqtt.client_id',
      ...(name && { client: name }),
    });
    return get<Page<Connection>>(`/troika/mqtt/publishers?${query}`, signal);
  }, PAUSE_MS);
</script>

<Failure error={found.error} />
{#if found.data?.items.length}
  {const { items, filtered_count: all } = $derived(found.data)}
  <section>
    <h2>{t('mqtt.publishers')}</h2>
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('client')}</th>
            <th scope="col">{t('protocol')}</th>
            <th scope="col">{t('user')}</th>
            <th scope="col">{t('vhost')}</th>
            <th scope="col" class="number">{t('received')}</th>
            <th scope="col" class="number">{t('connected')}</th>
          </tr>
        </thead>
        <tbody>
          {#each items as row, at (at)}
            <tr>
              <th scope="row">
                <a class="name" href={to(['connections', row.name])}>{row.mqtt?.client_id || row.name}</a>
              </th>
              <td>{protocolName(row)}</td>
              <td class="name">{row.user}</td>
              <td class="name">{row.vhost}</td>
              <td class="number">{bytes(row.recv_oct)}</td>
              <td class="number"><Time at={row.connected_at} /></td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
    {#if all > items.length}
      <p>
        <a href={to(['connections'], { name })}>{t('mqtt.publishers.more', { count: all - items.length })}</a>
      </p>
    {/if}
  </section>
{/if}

<style>
  section {
    margin-top: 2rem;
  }
</style>
