<!-- Makes the node that serves the page lead in place of its silent leader. It first shows what the node knows. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { Action } from '../../lib/action.svelte';
  import type { TakeOverAnswer } from '../../lib/answers';
  import { takeOver } from '../../lib/cluster-requests';
  import { duration, exactTime } from '../../lib/format';
  import { polled } from '../../lib/live.svelte';
  import { notifyUntilClosed } from '../../lib/notices.svelte';
  import { t } from '../../lib/words.svelte';
  import Confirm from '../../parts/Confirm.svelte';
  import Failure from '../../parts/Failure.svelte';

  const PAUSE_MS = 3000;

  /** A node that cannot check the user refuses even a dry run. Then only the command works. */
  let isOffered = $state(false);
  polled(async () => {
    if (untrack(() => isOffered)) return;
    isOffered = await takeOver({ dry_run: true }).then(
      () => true,
      () => false,
    );
  }, PAUSE_MS);

  const examination = new Action();
  let report = $state.raw<TakeOverAnswer | undefined>();

  const valuesOf = (known: TakeOverAnswer) => ({
    name: known.name,
    other: known.leaders.join(', '),
    voters: known.voters.join(', '),
    longer: known.longer_log ?? '',
    ended: exactTime(known.contact_ended_ms),
    index: known.last_index,
    time: exactTime(known.last_entry_ms),
    age: duration(known.last_entry_age_ms),
  });

  /** The result must outlast this page, which gives way to the login. */
  async function run() {
    notifyUntilClosed(t('take_over.done', valuesOf(await takeOver({ dry_run: false }))));
  }
</script>

{#if isOffered}
  <section>
    <Failure error={examination.error} />
    <button
      class="danger"
      disabled={examination.isRunning}
      onclick={() => examination.run(async () => (report = await takeOver({ dry_run: true })))}
    >
      {t('take_over')}
    </button>
  </section>
{/if}

{#if report}
  {const values = $derived(valuesOf(report))}
  <Confirm
    title={t('take_over')}
    loss={t('take_over.loss', values)}
    points={report.warnings.map((warning) => t(`take_over.warning.${warning}`, values))}
    name={report.name}
    verb={t('take_over')}
    {run}
    onclose={() => (report = undefined)}
  />
{/if}
