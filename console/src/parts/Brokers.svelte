<!-- The RocketMQ brokers that the name servers of this one list, with their backlog. -->
<script lang="ts">
  import type { BrokerList } from '../lib/answers';
  import { get } from '../lib/api';
  import { count, rate } from '../lib/format';
  import { polled } from '../lib/live.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';

  const PAUSE_MS = 5000;
  const list = polled((signal) => get<BrokerList>('/troika/brokers', signal), PAUSE_MS);
  const percent = (part: number | null) => (part === null ? '–' : `${Math.round(part * 100)}%`);
</script>

{#if list.data && list.data.name_servers.length > 0}
  {const { name_servers, brokers, omitted } = $derived(list.data)}
  <section class={{ stale: list.isStale }} aria-labelledby="brokers">
    <h2 id="brokers">{t('brokers')}</h2>
    <p class="none">
      {t('brokers.about', { addresses: name_servers.map(({ address }) => address).join(', ') })}
      {#if omitted > 0}{t('brokers.omitted', { count: omitted })}{/if}
    </p>
    {#each name_servers as { address, fault }, at (at)}
      {#if fault}<p class="fault">{t('brokers.silent', { address, fault })}</p>{/if}
    {/each}
    {#if brokers.length > 0}
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('name')}</th>
              <th scope="col">{t('nodes.role')}</th>
              <th scope="col" class="number">{t('brokers.backlog')}</th>
              <th scope="col">{t('top.lag')}</th>
              <th scope="col" class="number">{t('rate.in')}</th>
              <th scope="col" class="number">{t('rate.out')}</th>
              <th scope="col" class="number">{t('brokers.disk')}</th>
              <th scope="col" class="number">{t('version')}</th>
            </tr>
          </thead>
          <tbody>
            {#each brokers as broker, at (at)}
              <tr>
                <th scope="row">
                  <span class="name">{broker.name}</span>
                  <small>{broker.cluster} · {broker.address}</small>
                </th>
                <td>{broker.id === 0 ? t('brokers.master') : t('brokers.slave', { id: broker.id })}</td>
                {#if broker.fault}
                  <td class="fault" colspan="6">{broker.fault}</td>
                {:else}
                  <td class="number">{count(broker.backlog)}</td>
                  <td>
                    {#each broker.lagging_groups as { name, lag }, place (place)}
                      <div><span class="name">{name}</span> <span class="none">{count(lag)}</span></div>
                    {:else}
                      –
                    {/each}
                  </td>
                  <td class="number">{rate(broker.in_rate)}</td>
                  <td class="number">{rate(broker.out_rate)}</td>
                  <td class="number">{percent(broker.disk_used)}</td>
                  <td class="number">{broker.version ?? '–'}</td>
                {/if}
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    {/if}
  </section>
{/if}

<style>
  section {
    margin-bottom: 1.75rem;
  }
  p {
    margin: 0 0 0.6rem;
  }
  .fault {
    color: var(--bad);
  }
  .stale {
    filter: grayscale(1);
  }
</style>
