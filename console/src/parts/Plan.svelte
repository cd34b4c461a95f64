<!-- What differs between a file of definitions and the server, and what became of it when the file was applied. -->
<script lang="ts">
  import type { DefinitionsPlan, PlanStep } from '../lib/answers';
  import { Action } from '../lib/action.svelte';
  import { request, RequestError } from '../lib/api';
  import { categoryName } from '../lib/objects';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t, translated } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Failure from './Failure.svelte';
  import FieldChanges from './FieldChanges.svelte';

  interface Props {
    url: string;
    file: { name: string; definitions: Blob };
    onclose: () => void;
  }
  const { url, file, onclose }: Props = $props();
  const OPTIONS = ['prune', 'discard_messages', 'partial'] as const;
  const TONES = {
    unchanged: '',
    applied: '',
    drift: 'warning',
    outdated: 'warning',
    incomplete: 'critical',
    refused: 'critical',
  };

  const action = new Action();
  let options = $state<(typeof OPTIONS)[number][]>([]);
  let plan = $state.raw<DefinitionsPlan | undefined>();
  /** The plan has replaced the one that the user wanted to apply. */
  let isOutdated = $state(false);
  let isConfirming = $state(false);
  const removals = $derived(plan?.steps.filter((step) => step.action === 'remove').length ?? 0);
  const losses = $derived([
    ...(options.includes('prune') ? [t('plan.prune.loss', { count: removals })] : []),
    ...(options.includes('discard_messages') ? [t('plan.discard_messages.loss')] : []),
  ]);

  const isChange = (step: PlanStep) => ['create', 'change', 'remove'].includes(step.action);
  /** Reasons have numbers of messages, which change all the time. */
  const effect = (of?: DefinitionsPlan) => JSON.stringify(of?.steps.map((step) => ({ ...step, reason: '' })));

  function ask(verb: 'plan' | 'apply'): Promise<DefinitionsPlan> {
    const query = options.map((option) => `${option}=true`).join('&');
    return request('POST', `${url}/${verb}?${query}`, file.definitions);
  }

  function look() {
    plan = undefined;
    isOutdated = false;
    return action.run(async () => (plan = await ask('plan')));
  }
  look();

  function apply() {
    return action.run(async () => {
      // The server plans again when it applies, and must not do what the user has not seen.
      const seen = effect(plan);
      plan = await ask('plan');
      isOutdated = effect(plan) !== seen;
      if (isOutdated) return;
      // If the answer is lost, some steps may be done.
      plan = undefined;
      plan = await ask('apply').catch((error: unknown) => {
        const body = error instanceof RequestError ? Object(error.body) : {};
        if ('steps' in body) return body as DefinitionsPlan;
        throw error;
      });
    });
  }
</script>

<fieldset disabled={action.isRunning}>
  <legend class="hidden">{t('settings')}</legend>
  {#each OPTIONS as option (option)}
    <label class="check">
      <input type="checkbox" value={option} bind:group={options} onchange={look} />
      <span>{t(`plan.${option}`)}</span>
    </label>
  {/each}
</fieldset>
<Failure error={action.error} />
{#if plan}
  {const outcome = $derived(isOutdated && plan.outcome === 'drift' ? 'outdated' : plan.outcome)}
  <p class={['verdict name', TONES[outcome]]}>
    {t(`plan.outcome.${outcome}`)}
    {translated(plan.failure ?? '')}
  </p>
  {#if plan.steps.length > 0}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('plan.step')}</th>
            <th scope="col">{t('name')}</th>
            <th scope="col">{t('plan.values')}</th>
          </tr>
        </thead>
        <tbody>
          {#each plan.steps as step, at (at)}
            <tr>
              <td class={step.action}>
                {t(`plan.action.${step.action}`)}
                {#if step.is_done}<small>{t('plan.done')}</small>
                {:else if outcome === 'incomplete' && isChange(step)}<span class="badge">
                    {t('plan.not_done')}
                  </span>{/if}
              </td>
              <th scope="row">
                <span class="name">{step.name || '–'}</span>
                <small class="name">
                  {[categoryName(step.category), step.vhost].filter(Boolean).join(' · ')}
                </small>
              </th>
              <td style:--name-width="40rem">
                <FieldChanges fields={step.fields} />
                {#if step.reason}<div class="name none">{translated(step.reason)}</div>{/if}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  {/if}
{/if}
<div class="buttons start">
  {#if plan?.outcome === 'drift'}
    <button
      class="primary"
      disabled={action.isRunning}
      onclick={() => (losses.length > 0 ? (isConfirming = true) : apply())}
    >
      {t('plan.apply')}
    </button>
  {/if}
  <button disabled={action.isRunning} onclick={look}>{t('plan.again')}</button>
  <button disabled={action.isRunning} onclick={onclose}>{t('close')}</button>
</div>

{#if isConfirming}
  <Confirm
    title={t('plan.confirm')}
    loss={losses.join(' ')}
    name={file.name}
    verb={t('plan.apply')}
    run={apply}
    onclose={() => (isConfirming = false)}
  />
{/if}

<style>
  fieldset {
    margin-top: 1rem;
  }
  .verdict {
    max-width: none;
    margin-bottom: 1rem;
  }
  .remove,
  .refuse {
    color: var(--bad);
    font-weight: 600;
  }
</style>
