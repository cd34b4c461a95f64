<!-- Who became the leader, and why. -->
<script lang="ts">
  import type { LeaderChangeRow } from '../../lib/answers';
  import { count } from '../../lib/format';
  import { scrollsByKeys } from '../../lib/scrolling';
  import { t, wordOr } from '../../lib/words.svelte';
  import Time from '../../parts/Time.svelte';

  /** `time` is that of the status. */
  const { changes, time }: { changes: LeaderChangeRow[]; time: number } = $props();
</script>

{#if changes.length > 0}
  <section>
    <h2>{t('cluster.changes')}</h2>
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th>{t('cluster.changes.when')}</th>
            <th>{t('cluster.term')}</th>
            <th>{t('role.leader')}</th>
            <th>{t('reason')}</th>
          </tr>
        </thead>
        <tbody>
          {#each [...changes].reverse() as change, at (at)}
            <tr>
              <td><Time at={time - change.seconds_ago * 1000} /></td>
              <td>{count(change.term)}</td>
              <td class="name">{change.leader ?? '–'}</td>
              <td>{wordOr(`election.${change.reason_code}`, change.reason)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </section>
{/if}

<style>
  /* So that the columns stay in place while the times grow. */
  th:first-child {
    width: 22%;
  }
</style>
