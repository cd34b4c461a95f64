<!-- Creates a queue, an exchange, a topic or a consumer group, and shows it. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path } from '../lib/api';
  import { type Pair, readPairs } from '../lib/pairs';
  import { go } from '../lib/route.svelte';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import Pairs from './Pairs.svelte';

  interface Props {
    vhosts: string[];
    onclose: () => void;
  }
  const { vhosts, onclose }: Props = $props();
  const TYPES = {
    queues: ['classic', 'quorum', 'stream'],
    exchanges: ['direct', 'fanout', 'topic', 'headers'],
    /** Those of RocketMQ. JMS clients create theirs when they use them. */
    topics: [],
    groups: [],
  } as const;
  const LABELS = {
    queues: 'kind.queue',
    exchanges: 'kind.exchange',
    topics: 'kind.topic',
    groups: 'kind.group',
  } as const;
  const ARGUMENTS = {
    queues: [
      'x-message-ttl',
      'x-expires',
      'x-max-length',
      'x-max-length-bytes',
      'x-overflow',
      'x-dead-letter-exchange',
      'x-dead-letter-routing-key',
      'x-delivery-limit',
      'x-max-priority',
      'x-single-active-consumer',
      'x-max-age',
    ],
    exchanges: ['alternate-exchange'],
    topics: [],
    groups: [],
  };
  type Declared = keyof typeof TYPES;
  type DeclaredType = (typeof TYPES)[Declared][number];

  const action = new Action();
  let what = $state<Declared>('queues');
  let vhost = $state(vhosts[0] ?? '/');
  let name = $state('');
  let type = $state<DeclaredType | undefined>('classic');
  /** What RocketMQ gives a new topic. */
  let partitions = $state(8);
  let retries = $state<number | null>(null);
  let given = $state.raw<Pair[]>([]);

  function choose(next: Declared) {
    what = next;
    type = TYPES[next][0];
  }

  function declare(): Promise<unknown> {
    if (what === 'topics') return save(`/troika/topics${path(vhost, name)}`, { queues: partitions });
    if (what === 'groups') return save(`/troika/groups${path(vhost, name)}`, { retries });
    const queueType = what === 'queues' ? { 'x-queue-type': type } : {};
    const declaration = {
      durable: true,
      ...(what === 'exchanges' && { type }),
      arguments: { ...readPairs(given), ...queueType },
    };
    return save(`/${what}${path(vhost, name)}`, declaration);
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!(await action.run(declare))) return;
    onclose();
    go([what, vhost, name]);
  }
</script>

<Dialog title={t('declare.title')} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    <div class="tabs" role="group" aria-label={t('kind')}>
      {#each Object.keys(TYPES) as Declared[] as one (one)}
        <button type="button" aria-pressed={what === one} onclick={() => choose(one)}>
          {t(LABELS[one])}
        </button>
      {/each}
    </div>
    <label><span>{t('name')}</span><input bind:value={name} required spellcheck="false" /></label>
    {#if vhosts.length > 1}
      <label>
        <span>{t('vhost')}</span>
        <select bind:value={vhost}>
          {#each vhosts as one (one)}<option value={one}>{one}</option>{/each}
        </select>
      </label>
    {/if}
    {#if type}
      <label>
        <span>{t('type')}</span>
        <select bind:value={type}>
          {#each TYPES[what] as one (one)}<option value={one}>{one}</option>{/each}
        </select>
      </label>
      <p class="none">{t(`type.${type}`)}</p>
      <Pairs label={t('arguments')} bind:pairs={given} known={ARGUMENTS[what]} />
    {:else if what === 'groups'}
      <label>
        <span>{t('retries')}</span>
        <input type="number" min="0" step="1" placeholder="16" bind:value={retries} />
        <small>{t('retries.about')}</small>
      </label>
    {:else}
      <label>
        <span>{t('partitions')}</span>
        <input type="number" min="1" step="1" required bind:value={partitions} />
        <small>{t('partitions.about')}</small>
      </label>
    {/if}
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t('create')}</button>
    </div>
  </form>
</Dialog>
