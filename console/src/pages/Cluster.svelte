<!-- What serves the clients, what a failure would do, and how to be ready for one. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { duration } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import { type Member, isOwn } from '../lib/objects';
  import { t } from '../lib/words.svelte';
  import Copy from '../parts/Copy.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import NodeGauges from '../parts/NodeGauges.svelte';
  import Title from '../parts/Title.svelte';

  const nodes = live((signal) => get<Member[]>('/nodes', signal));
  const others = $derived(nodes.data?.filter((member) => !isOwn(member)) ?? []);
</script>

<Title title={t('page.cluster')} />
<p class="lead">{t(others.length > 0 ? 'cluster.several' : 'cluster.one')}</p>

<Failure error={nodes.error} />
{#each nodes.data?.filter(isOwn) ?? [] as node (node.name)}
  {const standby = $derived(`troika serve --standby --data-dir '${node.db_dir}'`)}
  <section>
    <h2 class="marked">
      <Icon name={node.being_drained ? 'warning' : 'check'} />
      <span class="name">{node.name}</span>
    </h2>
    <p>
      {t(node.being_drained ? 'cluster.drained' : 'cluster.leads')}
      {t('uptime', { time: duration(node.uptime) })}
    </p>
    <NodeGauges {node} />
  </section>

  {#if others.length > 0}
    {#each others as other (other.name)}
      <section>
        <h2 class="marked">
          <Icon name={other.running ? 'check' : 'warning'} />
          <span class="name">{other.name}</span>
        </h2>
        <p>{t(other.running ? 'cluster.follows' : 'cluster.absent')}</p>
      </section>
    {/each}
    <p>
      {t('cluster.details')}
      <a href="/docs/cluster.html" target="_blank">{t('cluster.guide')}</a>
    </p>
  {:else}
    <section>
      <h2>{t('cluster.failure')}</h2>
      <ul class="points">
        <li>{t('cluster.failure.stops')}</li>
        <li>{t('cluster.failure.kept')}</li>
        <li>{t('cluster.failure.lost')}</li>
      </ul>
    </section>

    <section>
      <h2>{t('cluster.standby')}</h2>
      <p>{t('cluster.standby.about')}</p>
      <div class="command">
        <code class="name">{standby}</code>
        <Copy text={standby} />
      </div>
      <p>
        {t('cluster.standby.clients')}
        <a href="/docs/deploy.html#a-standby" target="_blank">{t('cluster.standby.guide')}</a>
      </p>
      <p>
        {t('cluster.more')}
        <a href="/docs/cluster.html" target="_blank">{t('cluster.guide')}</a>
      </p>
    </section>
  {/if}
{/each}

<style>
  .points {
    margin: 0;
    padding-left: 1.1rem;
  }
  .points li {
    padding: 0.15rem 0;
  }
  .command {
    display: inline-flex;
    align-items: center;
    gap: 0.75rem;
    max-width: 100%;
    padding: 0.35rem 0.4rem 0.35rem 0.9rem;
    border-radius: 8px;
    background: var(--sunken);
  }
</style>
