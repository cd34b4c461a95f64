<!-- Creates or changes a policy, and shows what it applies to before it is saved. -->
<script lang="ts">
  import type { PolicyPreview as Matches } from '../lib/answers';
  import { Action } from '../lib/action.svelte';
  import { path, request, RequestError } from '../lib/api';
  import type { Policy } from '../lib/objects';
  import { type Pair, readPairs, toPairs } from '../lib/pairs';
  import { save } from '../lib/saving';
  import { t, translated } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import Pairs from './Pairs.svelte';

  interface Props {
    vhosts: string[];
    policy?: Policy | undefined;
    isOperator: boolean;
    onclose: () => void;
    ondone: () => void;
  }
  const { vhosts, policy, isOperator, onclose, ondone }: Props = $props();
  const TARGETS = ['all', 'queues', 'classic_queues', 'quorum_queues', 'streams', 'exchanges'] as const;
  const LIMITS = [
    'message-ttl',
    'expires',
    'max-length',
    'max-length-bytes',
    'overflow',
    'delivery-limit',
    'max-delivery-rate',
  ];
  const OTHERS = [
    'dead-letter-exchange',
    'dead-letter-routing-key',
    'alternate-exchange',
    'consumer-timeout',
    'max-age',
    'message-group-by',
    'timeline',
    'delayed-retry-type',
    'delayed-retry-min',
    'delayed-retry-max',
  ];
  const PAUSE_MS = 250;

  const action = new Action();
  let vhost = $state(policy?.vhost ?? vhosts[0] ?? '/');
  let name = $state(policy?.name ?? '');
  let pattern = $state(policy?.pattern ?? '');
  let target = $state<string>(policy?.['apply-to'] ?? 'queues');
  let priority = $state(policy?.priority ?? 0);
  let settings = $state.raw<Pair[]>(toPairs(policy?.definition ?? {}));
  let matches = $state.raw<Matches | undefined>();
  let problem = $state.raw<RequestError | undefined>();

  const definition = $derived({
    pattern,
    'apply-to': target,
    definition: readPairs(settings),
    priority: priority ?? 0,
  });
  const hasSettings = $derived(Object.keys(definition.definition).length > 0);

  $effect(() => {
    // Only names can be empty. Other settings without a value are still being typed.
    const typed = readPairs(settings.filter((one) => one.value !== '' || /exchange|key/.test(one.name)));
    const asked = { ...definition, definition: typed, name: name || 'new', operator: isOperator };
    const url = `/troika/policies${path(vhost)}/preview`;
    if (Object.keys(typed).length === 0) {
      matches = undefined;
      problem = undefined;
      return;
    }
    const ended = new AbortController();
    const timer = setTimeout(async () => {
      try {
        matches = await request('POST', url, asked, { signal: ended.signal });
        problem = undefined;
      } catch (error) {
        if (error instanceof RequestError) problem = error;
        else if (!ended.signal.aborted) throw error;
      }
    }, PAUSE_MS);
    return () => {
      clearTimeout(timer);
      ended.abort();
    };
  });

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const url = `/${isOperator ? 'operator-policies' : 'policies'}${path(vhost, name)}`;
    if (!(await action.run(() => save(url, definition, policy)))) return;
    onclose();
    ondone();
  }
</script>

<Dialog title={t(policy ? 'policy.change' : 'policy.add')} {onclose} isWide>
  <form onsubmit={submit} class="halves">
    <div>
      <Failure error={action.error} />
      {#if !policy}
        <label><span>{t('name')}</span><input bind:value={name} required spellcheck="false" /></label>
        {#if vhosts.length > 1}
          <label>
            <span>{t('vhost')}</span>
            <select bind:value={vhost}>
              {#each vhosts as one (one)}<option value={one}>{one}</option>{/each}
            </select>
          </label>
        {/if}
      {/if}
      <Pairs
        label={t('settings')}
        bind:pairs={settings}
        known={isOperator ? LIMITS : [...LIMITS, ...OTHERS]}
      />
      <label>
        <span>{t('policy.pattern')}</span>
        <input bind:value={pattern} placeholder="^orders\." spellcheck="false" />
        <small>{t('policy.pattern.about')}</small>
      </label>
      <label>
        <span>{t('policy.apply_to')}</span>
        <select bind:value={target}>
          {#each TARGETS as one (one)}<option value={one}>{t(`target.${one}`)}</option>{/each}
        </select>
      </label>
      <label>
        <span>{t('policy.priority')}</span>
        <input type="number" step="1" bind:value={priority} />
        <small>{t('policy.priority.about')}</small>
      </label>
      <div class="buttons">
        <button type="button" onclick={onclose}>{t('cancel')}</button>
        <button class="primary" disabled={action.isRunning || !hasSettings}>{t('save')}</button>
      </div>
    </div>
    <section class="preview" aria-live="polite">
      <h3>{t('policy.matches')}</h3>
      {#if !hasSettings}
        <p class="none">{t('policy.matches.empty')}</p>
      {:else if problem}
        <Failure error={problem} />
      {:else if matches}
        {const names = $derived([...matches.queues.names, ...matches.exchanges.names])}
        <p>
          {t('policy.matches.queues', { count: matches.queues.count })}
          {#if matches.exchanges.count > 0}
            · {t('policy.matches.exchanges', { count: matches.exchanges.count })}
          {/if}
        </p>
        {#each matches.warnings as warning (warning)}<p class="loss">{translated(warning)}</p>{/each}
        {#if matches.excess.messages > 0}
          <p class="loss">{t('policy.matches.excess', { count: matches.excess.messages })}</p>
        {/if}
        {#if matches.excess.waiting_dead_letters > 0}
          <p class="loss">{t('policy.matches.waiting', { count: matches.excess.waiting_dead_letters })}</p>
        {/if}
        {#if matches.excess.shortened_streams > 0}
          <p class="loss">{t('policy.matches.streams', { count: matches.excess.shortened_streams })}</p>
        {/if}
        {#if matches.expiring.queues.count > 0}
          <p class="loss">
            {t('policy.matches.expiring', { count: matches.expiring.messages })}
            <span class="name">{matches.expiring.queues.names.join(', ')}</span>
          </p>
        {/if}
        {#each [...matches.displaced.queues, ...matches.displaced.exchanges] as { policy, objects }, at (at)}
          <p class="loss">
            {t('policy.matches.displaced', { policy })}
            <span class="name">{objects.names.join(', ')}</span>
          </p>
        {/each}
        {#each matches.dead_ends as { target } (target)}
          <p class="loss">{t('policy.matches.dead_end', { target })}</p>
        {/each}
        <ul class="plain">
          {#each names as one, at (at)}<li class="name">{one || t('exchange.default')}</li>{/each}
        </ul>
        {const lost = $derived([...matches.no_longer.queues.names, ...matches.no_longer.exchanges.names])}
        {#if lost.length > 0}
          <p>{t('policy.matches.no_longer')}</p>
          <ul class="plain">
            {#each lost as one, at (at)}<li class="name">{one || t('exchange.default')}</li>{/each}
          </ul>
        {/if}
      {/if}
    </section>
  </form>
</Dialog>

<style>
  form {
    margin: 0;
  }
  .preview {
    padding: 0.9rem 1rem;
    border-radius: 8px;
    background: var(--sunken);
  }
  .loss {
    color: var(--bad);
  }
  .preview ul {
    max-height: 22rem;
    overflow-y: auto;
  }
</style>
