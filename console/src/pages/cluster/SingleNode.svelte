<!-- A server without a cluster: what a failure would do, and how to be ready for one. -->
<script lang="ts">
  import { get } from '../../lib/api';
  import { duration } from '../../lib/format';
  import { live } from '../../lib/live.svelte';
  import { type Member, isOwn } from '../../lib/objects';
  import { t } from '../../lib/words.svelte';
  import Command from '../../parts/Command.svelte';
  import Failure from '../../parts/Failure.svelte';
  import Icon from '../../parts/Icon.svelte';
  import NodeGauges from '../../parts/NodeGauges.svelte';

  const SECTION = '[cluster]\nnodes = ["a", "b", "c"]\nadvertise = "a"\nsecret_file = "cluster-secret"\n';

  const nodes = live((signal) => get<Member[]>('/nodes', signal));
</script>

<p class="lead">{t('cluster.one')}</p>

<Failure error={nodes.error} />
{#each nodes.data?.filter(isOwn) ?? [] as node (node.name)}
  <section>
    <h2 class="marked">
      <Icon name={node.being_drained ? 'warning' : 'check'} />
      {t('node')}
    </h2>
    <p>
      {t(node.being_drained ? 'cluster.drained' : 'cluster.leads')}
      {t('uptime', { time: duration(node.uptime) })}
    </p>
    <NodeGauges {node} />
  </section>

  <section>
    <h2>{t('cluster.failure')}</h2>
    <ul class="points">
      <li>{t('cluster.failure.stops')}</li>
      <li>{t('cluster.failure.kept')}</li>
      <li>{t('cluster.failure.lost')}</li>
    </ul>
  </section>

  <div class="halves">
    <section class="panel">
      <h2>{t('cluster.found')}</h2>
      <p>{t('cluster.more')}</p>
      <Command text={SECTION} />
      <p>
        {t('cluster.found.data')}
        <a href={t('manual.cluster')} target="_blank">{t('cluster.guide')}</a>
      </p>
    </section>
    <section class="panel">
      <h2>{t('cluster.standby')}</h2>
      <p>{t('cluster.standby.about')}</p>
      <Command text="troika serve --standby --data-dir '{node.db_dir}'" />
      <p>
        {t('cluster.standby.clients')}
        <a href={t('manual.standby')} target="_blank">{t('cluster.standby.guide')}</a>
      </p>
    </section>
  </div>
{/each}

<style>
  .points {
    margin: 0;
    padding-left: 1.1rem;
  }
  .points li {
    padding: 0.15rem 0;
  }
  .panel p:last-child {
    margin-bottom: 0;
  }
</style>
