<!-- The steps of a replacement. The cluster's status tells which are done. -->
<script lang="ts">
  import type { SettingRow } from '../../lib/answers';
  import { get } from '../../lib/api';
  import { type ClusterStatus, leaderOf, type MemberRow } from '../../lib/cluster';
  import { polled } from '../../lib/live.svelte';
  import * as replacement from '../../lib/replacement';
  import { t } from '../../lib/words.svelte';
  import Command from '../../parts/Command.svelte';
  import Failure from '../../parts/Failure.svelte';
  import Icon from '../../parts/Icon.svelte';
  import CopyProgress from './CopyProgress.svelte';

  interface Props {
    status: ClusterStatus;
    plan: replacement.Replacement;
    onforget: (member: MemberRow) => void;
    onclose: () => void;
  }
  const { status, plan, onforget, onclose }: Props = $props();

  const SETTINGS_PAUSE_MS = 10_000;

  const settings = polled((signal) => get<SettingRow[]>('/troika/settings', signal), SETTINGS_PAUSE_MS);
  const own = $derived(status.name);
  const isSame = $derived(plan.name === plan.old);
  const old = $derived(replacement.oldMember(status, plan));
  const added = $derived(replacement.newMember(status, plan));
  const copy = $derived(status.copies.find(({ to }) => to === plan.name));
  const values = $derived({ old: plan.old, name: plan.name, own: own });
  const steps = $derived(
    isSame
      ? (['stop', 'start', 'copy', 'catch_up'] as const)
      : (['start', 'copy', 'catch_up', 'forget'] as const),
  );

  /** While the new node verifies its copy, no member hears of it. */
  let hasCopied = $state(false);
  const seen = $derived(replacement.stageOf(status, plan));
  $effect(() => {
    if (seen === 'copy') hasCopied = true;
  });
  const stage = $derived(seen === 'start' && hasCopied ? 'copy' : seen);
  /** Without a leader that commits, nobody admits a new node, and the old one's data may be the way back. */
  const mustWait = $derived(['stop', 'start'].includes(stage) && old?.outlook.actions.length === 0);
  const isDone = (step: replacement.Stage) =>
    replacement.STAGES.indexOf(step) < replacement.STAGES.indexOf(stage);
  const takeFocus = (heading: HTMLElement) => void setTimeout(() => heading.focus());
</script>

<section class="panel">
  <header class="section">
    <h2 class="name" tabindex="-1" {@attach takeFocus}>
      {isSame ? t('replace.title', { name: values.old }) : t('replace.title.other', values)}
    </h2>
    <button class={stage === 'done' ? 'primary' : 'quiet'} onclick={onclose}>{t('close')}</button>
  </header>
  <ol>
    {#each steps as step, at (step)}
      <li class={{ done: isDone(step) }} aria-current={step === stage ? 'step' : undefined}>
        <span class="mark">
          {#if isDone(step)}<Icon name="check" label={t('replace.step_done')} />{:else}{at + 1}{/if}
        </span>
        <h3 class="name">{t(`replace.step.${step}`, values)}</h3>
        {#if step === stage}
          <div class="body">
            {#if mustWait}
              <p>{t('replace.wait')}</p>
            {:else if step === 'stop'}
              <p>{t(old?.outlook.if_it_fails === 'stops' ? 'replace.stop.no_spare' : 'replace.stop')}</p>
              {#if own === plan.old}<p>{t('replace.own', values)}</p>{/if}
            {:else if step === 'start'}
              <p class="name">{t('replace.start.file', values)}</p>
              {#if !settings.data}
                <Failure error={settings.error} />
              {:else}
                <Command text={replacement.configurationOf(status, plan, settings.data)} />
              {/if}
              <p class="name">{t('replace.start.secret', values)}</p>
              <p>{t('replace.start.run')}</p>
              <Command text="troika serve" />
              <p class="none">{t('replace.start.waiting')}</p>
            {:else if step === 'copy'}
              {#if copy}<CopyProgress {copy} />{:else}<p>{t('replace.copy.verify')}</p>{/if}
            {:else if step === 'catch_up'}
              <p>{t('replace.catch_up', { count: added?.lag_entries ?? 0 })}</p>
            {:else if old}
              <p>{t('replace.forget')}</p>
              {#if own === plan.old}<p>{t('replace.own', values)}</p>{/if}
              <button class="danger" disabled={!leaderOf(status)} onclick={() => onforget(old)}>
                {t('cluster.forget.title', { name: values.old })}
              </button>
            {/if}
          </div>
        {/if}
      </li>
    {/each}
  </ol>
  <div role="status">
    {#if stage === 'done'}
      <p class="name"><strong>{t('replace.done', values)}</strong> {isSame ? '' : t('replace.done.nodes')}</p>
      {#if !isSame}
        <Command text={`nodes = ["${replacement.nodesAfter(status, plan).join('", "')}"]`} />
      {/if}
    {/if}
  </div>
</section>

<style>
  h2:focus {
    outline: none;
  }
  header button {
    flex: none;
  }
  ol {
    margin: 0.4rem 0 0;
    padding: 0;
    list-style: none;
  }
  li {
    position: relative;
    display: grid;
    grid-template-columns: 1.5rem minmax(0, 1fr);
    align-items: start;
    column-gap: 0.75rem;
    color: var(--ink-2);
  }
  li:not(:last-child) {
    padding-bottom: 0.9rem;
  }
  li:not(:last-child)::before {
    content: '';
    position: absolute;
    inset: 1.65rem auto 0.15rem 0.72rem;
    border-left: 1px solid var(--line-strong);
  }
  .mark {
    display: grid;
    place-items: center;
    height: 1.5rem;
    border-radius: 50%;
    background: var(--sunken);
    font-size: 0.8rem;
    font-weight: 600;
  }
  .done .mark {
    background: var(--good-ground);
    color: var(--good);
  }
  h3 {
    margin: 0.08rem 0 0;
    font-weight: 500;
  }
  [aria-current] {
    color: var(--ink);
  }
  [aria-current] h3 {
    font-weight: 650;
  }
  [aria-current] .mark {
    background: var(--accent);
    color: var(--accent-ink);
  }
  .body {
    grid-column: 2;
    display: grid;
    grid-template-columns: minmax(0, 46rem);
    gap: 0.6rem;
    margin-top: 0.4rem;
  }
  .body p {
    margin: 0;
  }
  .body button {
    justify-self: start;
  }
</style>
