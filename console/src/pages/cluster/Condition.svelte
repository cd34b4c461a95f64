<!-- The cluster in one sentence, what the next failure would do, and what an operator must see to. -->
<script lang="ts">
  import { type ClusterStatus, severityOf } from '../../lib/cluster';
  import { t, translated } from '../../lib/words.svelte';
  import Icon from '../../parts/Icon.svelte';
  import NextSteps from '../../parts/NextSteps.svelte';

  const { status }: { status: ClusterStatus } = $props();
  const { condition, votes, next_steps: steps } = $derived(status.outlook);
  const severity = $derived(severityOf(condition));
  const values = $derived({
    ...votes,
    count: votes.spare,
    leader: status.leader ?? '',
    own: status.name,
    partner: status.pair?.partner ?? '',
  });
  const upgrade = $derived(
    status.upgrade_waits_for.map((reason) => t('cluster.upgrade', { reason: translated(reason) })),
  );
  const ofLeader = $derived(
    (status.leaders_alarms ?? []).map((alarm) => t('cluster.leaders_alarm', { alarm: translated(alarm) })),
  );
  const own = $derived([status.progress ?? [], status.alarms].flat().map(translated));
  const notes = $derived(new Set([own, ofLeader, upgrade].flat()));
</script>

<section class={['verdict', severity]} aria-live="polite">
  <h2>
    <Icon name={severity === 'ok' ? 'check' : 'warning'} />
    {t(`condition.${condition}`)}
  </h2>
  <p class="name">{t(`condition.${condition}.about`, values)}</p>
  {#if steps.length > 0}<p><NextSteps {steps} /></p>{/if}
  {#if notes.size > 0}
    <ul class="plain">
      {#each notes as note (note)}<li class="name">{note}</li>{/each}
    </ul>
  {/if}
</section>

<style>
  p {
    max-width: none;
    margin: 0.2rem 0 0 1.55rem;
  }
  .plain {
    margin: 0.6rem 0 -0.3rem 1.55rem;
  }
  .plain li {
    padding: 0.45rem 0;
    border-top: 1px solid color-mix(in srgb, var(--edge) 22%, transparent);
  }
  li::first-letter {
    text-transform: uppercase;
  }
</style>
