<!--
  Bindings as a drawing: exchanges on the left, what gets their messages on the right, and the key on
  each line. A list of links, so that it can be read aloud.
-->
<script lang="ts">
  import { get, path, request } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import { exchangeName, type Binding, type Exchange } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import KindMark from './KindMark.svelte';

  interface Props {
    bindings: Binding[];
    mayRemove: boolean;
    onremoved: () => void;
  }
  const { bindings, mayRemove, onremoved }: Props = $props();
  const SHOWN_MAX = 100;
  let removed = $state.raw<Binding | undefined>();

  /** Bindings of one source, one below the other. */
  const groups = $derived.by(() => {
    const sources = new Map<string, Binding[]>();
    for (const binding of bindings.slice(0, SHOWN_MAX)) {
      sources.set(binding.source, [...(sources.get(binding.source) ?? []), binding]);
    }
    return [...sources];
  });

  function key({ routing_key, arguments: given }: Binding): string {
    const extra = Object.keys(given).length > 0 ? JSON.stringify(given) : '';
    return [routing_key, extra].filter(Boolean).join(' ');
  }

  /** What an empty key means depends on the type of its exchange. */
  const vhost = $derived(bindings.find((binding) => key(binding) === '')?.vhost);
  const exchanges = live(async (signal) =>
    vhost === undefined ? [] : get<Exchange[]>(`/exchanges${path(vhost)}?columns=name,type`, signal),
  );
  const comparesKeys = (source: string) =>
    !exchanges.data?.length ||
    exchanges.data.some(({ name, type }) => name === source && /direct|topic|delayed/.test(type));

  function unbind({ vhost, source, destination, destination_type, properties_key }: Binding) {
    const kind = destination_type === 'queue' ? 'q' : 'e';
    return request('DELETE', `/bindings${path(vhost, 'e', source, kind, destination, properties_key)}`);
  }
</script>

<ul class="map">
  {#each groups as [source, lines] (source)}
    <li class="group">
      <span class="source">
        <a class="node" href={to(['exchanges', lines[0]!.vhost, exchangeName(source)])}>
          <KindMark kind="exchange" /> <span class="name">{source || t('exchange.default')}</span>
        </a>
      </span>
      <ul class="lines">
        {#each lines as binding, at (at)}
          <li>
            <span class="key">
              <span class="name">
                {key(binding) || t(comparesKeys(source) ? 'binding.empty' : 'binding.any')}
              </span>
            </span>
            <a
              class="node"
              href={to([
                binding.destination_type === 'queue' ? 'queues' : 'exchanges',
                binding.vhost,
                binding.destination,
              ])}
            >
              <KindMark kind={binding.destination_type} />
              <span class="name">{binding.destination}</span>
            </a>
            {#if source !== '' && mayRemove}
              <button type="button" class="quiet" onclick={() => (removed = binding)}>
                {t('binding.remove')}
              </button>
            {/if}
          </li>
        {/each}
      </ul>
    </li>
  {/each}
</ul>
{#if bindings.length > SHOWN_MAX}
  <p class="none">{t('binding.more', { count: bindings.length - SHOWN_MAX })}</p>
{/if}
{#if removed}
  {const binding = $derived(removed)}
  <Confirm
    vhost={binding.vhost}
    title={t('binding.remove.title')}
    loss={t('binding.remove.loss', {
      source: binding.source,
      destination: binding.destination,
      key: key(binding),
    })}
    verb={t('binding.remove')}
    done={t('binding.removed')}
    run={() => unbind(binding)}
    ondone={onremoved}
    onclose={() => (removed = undefined)}
  />
{/if}

<style>
  /* Four columns for all groups: exchange, key, destination, button. */
  .map {
    display: grid;
    grid-template-columns: repeat(3, minmax(0, max-content)) minmax(max-content, 1fr);
  }
  .group,
  .lines,
  .lines li {
    display: grid;
    grid-template-columns: subgrid;
    align-items: center;
  }
  .group,
  .lines li {
    grid-column: 1 / -1;
  }
  .lines {
    grid-column: 2 / -1;
  }
  ul {
    margin: 0;
    padding: 0;
    list-style: none;
  }
  .group {
    padding: 0.35rem 0;
  }
  .source,
  .key {
    display: flex;
    align-items: center;
  }
  .node {
    display: inline-flex;
    align-items: center;
    justify-self: start;
    gap: 0.4rem;
    min-width: 0;
    max-width: 22rem;
    padding: 0.2rem 0.6rem 0.2rem 0.3rem;
    border: 1px solid var(--line-strong);
    border-radius: 7px;
    background: var(--surface);
    color: var(--ink);
    text-decoration: none;
  }
  .node:hover {
    border-color: var(--accent);
  }
  .source::after,
  .key::before,
  .key::after {
    content: '';
    flex: 1 0 1.25rem;
    border-top: 1.5px solid var(--line-strong);
  }
  .key::before {
    flex-grow: 0;
  }
  /* The trunk from which the lines go out. */
  .lines li {
    position: relative;
    padding: 0.2rem 0;
  }
  .lines li::before {
    content: '';
    position: absolute;
    inset: 0 auto;
    border-left: 1.5px solid var(--line-strong);
  }
  .lines li:first-child::before {
    top: 50%;
  }
  .lines li:last-child::before {
    bottom: 50%;
  }
  .key span {
    max-width: 24rem;
    margin: 0 0.5rem;
    color: var(--ink-2);
    font-family: var(--mono);
    font-size: 0.85em;
  }
  @media (max-width: 40rem) {
    .map {
      display: block;
    }
    .group,
    .lines li {
      display: block;
    }
    .lines {
      display: block;
      margin-left: 1rem;
    }
    .lines li::before {
      inset: 0 auto;
    }
    .source::after,
    .key::after {
      display: none;
    }
  }
</style>
