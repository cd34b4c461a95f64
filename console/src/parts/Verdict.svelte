<!-- Is the server healthy? If not: what, since when, and what can be done. -->
<script lang="ts">
  import { request, UNAVAILABLE, UNREACHABLE } from '../lib/api';
  import { diagnose, subjectOf } from '../lib/diagnosis';
  import { live } from '../lib/live.svelte';
  import { notify } from '../lib/notices.svelte';
  import { session } from '../lib/session.svelte';
  import { t, translated } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Failure from './Failure.svelte';
  import Icon from './Icon.svelte';
  import KindMark from './KindMark.svelte';
  import LastAlarms from './LastAlarms.svelte';
  import LimitsMet from './LimitsMet.svelte';
  import Name from './Name.svelte';
  import Problem from './Problem.svelte';

  const SHOWN_MAX = 4;

  const diagnosis = live(diagnose);
  let isWhole = $state(false);
  let isAcknowledging = $state(false);
  const found = $derived(diagnosis.data?.findings ?? []);
  const shown = $derived(isWhole ? found : found.slice(0, SHOWN_MAX));
</script>

{#if diagnosis.error}
  <!-- That the server does not answer, or has no leader, is shown by the page. The last verdict is out of date. -->
  {#if ![UNREACHABLE, UNAVAILABLE].includes(diagnosis.error.code)}<Failure error={diagnosis.error} />{/if}
{:else if diagnosis.data && !diagnosis.isStale}
  {const { status, more_findings: others } = $derived(diagnosis.data)}
  <section class={['verdict', status]} aria-live="polite">
    <h2>
      <Icon name={status === 'ok' ? 'check' : 'warning'} />
      {t(`verdict.${status}`)}
    </h2>
    <ul class="plain">
      {#each shown as finding, at (at)}
        {const subject = $derived(subjectOf(finding))}
        <li class={{ whole: !subject }}>
          {#if subject}
            <a class="marked" href={subject.href}>
              <KindMark kind={subject.kind} />
              <Name text={subject.name} />
            </a>
          {/if}
          <Problem {finding} />
        </li>
      {/each}
    </ul>
    {#if found.length > shown.length}
      <button class="quiet" onclick={() => (isWhole = true)}>
        {t('verdict.more', { count: found.length - shown.length })}
      </button>
    {:else if others > 0}
      <p>{t('verdict.others', { count: others })}</p>
    {/if}
    {#if session.isAdministrator && found.some(({ code }) => code === 'damage_reported')}
      <button class="acknowledge" onclick={() => (isAcknowledging = true)}>{t('damage.acknowledge')}</button>
    {/if}
  </section>
  <!-- No finding: it does not change the status. -->
  {#if diagnosis.data.default_passwords.length > 0}
    {const users = $derived(diagnosis.data.default_passwords)}
    <p class="verdict warning" role="note">
      {t('default_passwords', { count: users.length })}
      <strong class="name">{users.join(', ')}</strong> ·
      <a href={t('manual.access')} target="_blank">{t('default_passwords.guide')}</a>
    </p>
  {/if}
  {#if diagnosis.data.last_alarms?.length}<LastAlarms rows={diagnosis.data.last_alarms} />{/if}
  {#if diagnosis.data.limits_met?.length}
    <LimitsMet rows={diagnosis.data.limits_met} unknown={diagnosis.data.limits_unknown ?? []} />
  {/if}
{/if}

{#if isAcknowledging}
  <Confirm
    title={t('damage.acknowledge')}
    loss={t('damage.acknowledge.loss')}
    verb={t('damage.acknowledge')}
    done={t('damage.acknowledged')}
    isHarmless
    run={() =>
      request('DELETE', '/troika/damage', undefined, {
        onWarnings: (texts) => texts.forEach((text) => notify(translated(text))),
      })}
    ondone={diagnosis.reload}
    onclose={() => (isAcknowledging = false)}
  />
{/if}

<style>
  p.verdict {
    max-width: none;
    margin: -0.75rem 0 1.75rem;
  }
  p.verdict a {
    color: var(--ink);
  }
  .plain:not(:empty) {
    margin-top: 0.6rem;
  }
  li {
    display: grid;
    grid-template-columns: 15rem 1fr;
    align-items: center;
    gap: 0.15rem 1.25rem;
    padding: 0.45rem 0;
    border-top: 1px solid color-mix(in srgb, var(--edge) 22%, transparent);
  }
  li.whole {
    grid-template-columns: 1fr;
  }
  li a {
    color: var(--ink);
    font-weight: 600;
    text-decoration: none;
  }
  li a:hover {
    text-decoration: underline;
  }
  .acknowledge {
    margin-top: 0.5rem;
  }
  button.quiet {
    padding-left: 0;
  }
  p {
    margin: 0.5rem 0 0;
  }
  @media (max-width: 56rem) {
    li {
      grid-template-columns: 1fr;
    }
  }
</style>
