<!-- Version, addresses and certificates, and a report for support. -->
<script lang="ts">
  import { get } from '../../lib/api';
  import { loadCluster } from '../../lib/cluster-requests';
  import { duration } from '../../lib/format';
  import { live } from '../../lib/live.svelte';
  import { type Listener, type Member, type Overview, isOwn } from '../../lib/objects';
  import { scrollsByKeys } from '../../lib/scrolling';
  import { session } from '../../lib/session.svelte';
  import { t } from '../../lib/words.svelte';
  import Certificates from '../../parts/Certificates.svelte';
  import Failure from '../../parts/Failure.svelte';
  import Icon from '../../parts/Icon.svelte';

  const overview = live((signal) => get<Overview>('/overview', signal));
  const nodes = live(async (signal) =>
    session.isMonitoring ? (await get<Member[]>('/nodes', signal)).filter(isOwn) : [],
  );
  const node = $derived(nodes.data?.find(({ name }) => name === overview.data?.node));
  const cluster = live(async (signal) => (session.isMonitoring ? loadCluster(signal) : null));

  /** Most ports are open at several addresses. */
  const ports = $derived.by(() => {
    const found: (Pick<Listener, 'protocol' | 'port' | 'tls'> & { addresses: string[] })[] = [];
    for (const { protocol, port, tls, ip_address } of overview.data?.listeners ?? []) {
      const known = found.find((one) => one.protocol === protocol && one.port === port);
      if (known) known.addresses.push(ip_address);
      else found.push({ protocol, port, tls, addresses: [ip_address] });
    }
    return found;
  });
</script>

<Failure error={overview.error} />
{#if overview.data}
  <div class="halves">
    <section>
      <h2>{t('page.settings')}</h2>
      <dl class="values panel">
        <dt>{t('version')}</dt>
        <dd>Troika {overview.data.product_version}</dd>
        <dt>{t('version.rabbitmq')}</dt>
        <dd>{overview.data.rabbitmq_version}</dd>
        <dt>{t('cluster.name')}</dt>
        <dd>{overview.data.cluster_name}</dd>
        {#if cluster.data}
          <dt>{t('nodes.node')}</dt>
          <dd>{cluster.data.status.name}</dd>
        {/if}
        {#if node}
          <dt>{t('data')}</dt>
          <dd>{node.db_dir}</dd>
          <dt>{t('process')}</dt>
          <dd>{node.os_pid}</dd>
          <dt>{t('running')}</dt>
          <dd>{duration(node.uptime)}</dd>
        {/if}
      </dl>
    </section>
    <section>
      <h2>{t('listeners')}</h2>
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('protocol')}</th>
              <th scope="col" class="number">{t('port')}</th>
              <th scope="col">{t('address')}</th>
              <th scope="col">{t('encryption')}</th>
            </tr>
          </thead>
          <tbody>
            {#each ports as { protocol, port, tls, addresses } (`${protocol} ${port}`)}
              <tr>
                <th scope="row">{protocol}</th>
                <td class="number">{port}</td>
                <td class="name">{addresses.join(', ')}</td>
                <td>{tls ? 'TLS' : t('encryption.none')}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    </section>
  </div>
{/if}
{#if session.isAdministrator}
  <Certificates />
  <section>
    <h2>{t('report')}</h2>
    <p>{t('report.about')}</p>
    <a class="button" href="api/troika/report" download>
      <Icon name="download" />
      {t('report.download')}
    </a>
  </section>
{/if}
