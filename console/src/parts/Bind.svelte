<!-- Adds a binding. One of its ends is given, and the user chooses the other. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { get, path, request } from '../lib/api';
  import type { Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import type { Destination, Exchange } from '../lib/objects';
  import { type Pair, readPairs } from '../lib/pairs';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import Pairs from './Pairs.svelte';

  interface Props {
    vhost: string;
    /** The exchange that the binding leaves, or the queue or exchange that it leads to. */
    end: { source: string } | { destination: string; kind: 'q' | 'e' };
    onclose: () => void;
    ondone: () => void;
  }
  const { vhost, end, onclose, ondone }: Props = $props();
  const action = new Action();
  const exchanges = live((signal) =>
    get<Exchange[]>(`/exchanges${path(vhost)}?columns=name,type,internal`, signal),
  );
  const sources = $derived(exchanges.data?.filter(({ name }) => name !== ''));
  const isFromHere = 'source' in end;
  const name = 'source' in end ? end.source : end.destination;
  let source = $state('source' in end ? end.source : 'amq.direct');
  let kind = $state('kind' in end ? end.kind : 'q');
  let destination = $state('destination' in end ? end.destination : '');
  const suggested = live(async (signal) => {
    if (!isFromHere) return [];
    const kinds = kind === 'q' ? 'queue,stream' : 'exchange';
    const query = `kind=${kinds}&page=1&page_size=20&name=${encodeURIComponent(destination)}`;
    return (await get<Page<Destination>>(`/troika/destinations${path(vhost)}?${query}`, signal)).items;
  });
  let key = $state('');
  let given = $state.raw<Pair[]>([]);

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const binding = { routing_key: key, arguments: readPairs(given) };
    const url = `/bindings${path(vhost, 'e', source, kind, destination)}`;
    if (!(await action.run(() => request('POST', url, binding)))) return;
    onclose();
    ondone();
  }
</script>

<Dialog title={t(isFromHere ? 'binding.title.source' : 'binding.title', { name })} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    {#if isFromHere}
      <div class="tabs" role="group" aria-label={t('kind')}>
        <button type="button" aria-pressed={kind === 'q'} onclick={() => (kind = 'q')}>
          {t('kind.queue')}
        </button>
        <button type="button" aria-pressed={kind === 'e'} onclick={() => (kind = 'e')}>
          {t('kind.exchange')}
        </button>
      </div>
      <label>
        <span>{t(kind === 'q' ? 'binding.to_queue' : 'binding.to_exchange')}</span>
        <input bind:value={destination} required list="destinations" spellcheck="false" />
      </label>
      <datalist id="destinations">
        {#each suggested.data ?? [] as one (one.name)}<option value={one.name}></option>{/each}
      </datalist>
    {:else}
      <label>
        <span>{t('kind.exchange')}</span>
        <select bind:value={source}>
          {#each sources ?? [{ name: source, type: '' }] as { name, type } (name)}
            <option value={name}>{name}{type && ` (${type})`}</option>
          {/each}
        </select>
      </label>
    {/if}
    <label><span>{t('routing_key')}</span><input bind:value={key} spellcheck="false" /></label>
    <Pairs label={t('arguments')} bind:pairs={given} known={['x-match']} hasHeaders />
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t('binding.add')}</button>
    </div>
  </form>
</Dialog>
