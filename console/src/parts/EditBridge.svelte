<!-- Creates a bridge, or changes one. The server keeps a password whose mask comes back. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { Action } from '../lib/action.svelte';
  import type { BridgeKind, BridgeRow, PeerTestRow } from '../lib/answers';
  import { path, request } from '../lib/api';
  import {
    changed,
    isDefinition,
    localUri,
    localVhost,
    SHOVEL_OPTIONS,
    textOf,
    UPSTREAM_OPTIONS,
  } from '../lib/bridge-definition';
  import { urlOf } from '../lib/bridges';
  import { parseExactly } from '../lib/json';
  import { live } from '../lib/live.svelte';
  import { ownVhosts } from '../lib/rights';
  import { go } from '../lib/route.svelte';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import BridgeOptions from './bridge/BridgeOptions.svelte';
  import PeerFields from './bridge/PeerFields.svelte';
  import ShovelEnd from './bridge/ShovelEnd.svelte';
  import UpstreamSet from './bridge/UpstreamSet.svelte';
  import BridgeFault from './BridgeFault.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import Icon from './Icon.svelte';

  interface Props {
    bridge?: BridgeRow;
    onclose: () => void;
    ondone?: () => void;
  }
  const { bridge, onclose, ondone }: Props = $props();
  const given = untrack(() => bridge);

  /** The kinds that are parameters, each with the beginning of a definition. */
  const TEMPLATES = {
    shovel: (uri: string) => ({ 'src-uri': uri, 'src-queue': '', 'dest-uri': uri, 'dest-queue': '' }),
    'federation-upstream': () => ({ uri: '' }),
    'federation-upstream-set': () => [{ upstream: '' }],
  } satisfies Partial<Record<BridgeKind, unknown>>;
  type Kind = keyof typeof TEMPLATES;
  const SIDES = ['src', 'dest'] as const;

  const [saving, testing] = [new Action(), new Action()];
  const vhosts = live(async (signal) => (await ownVhosts(signal)).map(({ name }) => name));
  let form = $state<HTMLFormElement>();
  let name = $state(given?.name ?? '');
  let vhost = $state(given?.vhost ?? '/');
  let kind = $state((given?.kind ?? 'shovel') as Kind);
  /** `undefined` while the text is no JSON. */
  let value = $state.raw<unknown>(given?.definition ?? TEMPLATES.shovel(localUri('/')));
  /** While the user edits the JSON. */
  let text = $state<string | undefined>();
  /** The result for a definition. It is shown until that changes. */
  let tested = $state.raw<{ value: unknown; peers: PeerTestRow[] } | undefined>();
  const hasForm = $derived(
    kind === 'federation-upstream-set'
      ? Array.isArray(value) && value.every(isDefinition)
      : isDefinition(value),
  );
  const onchange = (next: unknown) => (value = next);

  function typeJson(typed: string) {
    text = typed;
    try {
      value = parseExactly(typed);
    } catch {
      value = undefined;
    }
  }

  function chooseKind(next: Kind) {
    [kind, value, text] = [next, TEMPLATES[next](localUri(vhost)), undefined];
  }

  /** The local ends move with the shovel. */
  function chooseVhost(next: string) {
    for (const key of SIDES.map((side) => `${side}-uri`)) {
      if (text === undefined && isDefinition(value) && localVhost(value[key]) === vhost) {
        value = changed(value, { [key]: localUri(next) });
      }
    }
    vhost = next;
  }

  $effect(() => {
    const [first] = vhosts.data ?? [];
    if (!given && first !== undefined) untrack(() => vhosts.data?.includes(vhost) || chooseVhost(first));
  });

  async function test() {
    if (!form?.reportValidity()) return;
    const asked = value;
    tested = saving.error = undefined;
    await testing.run(async () => {
      const peers = await request<PeerTestRow[]>('POST', `${urlOf({ vhost, kind, name })}/test`, {
        value: asked,
      });
      tested = { value: asked, peers };
    });
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    testing.error = undefined;
    if (!(await saving.run(() => save(`/parameters${path(kind, vhost, name)}`, { value }, given)))) return;
    onclose();
    ondone?.();
    if (!given) go(['bridges', vhost, kind, name]);
  }
</script>

<Dialog title={t(given ? 'bridge.change' : 'bridge.add')} {onclose} isWide>
  <form bind:this={form} onsubmit={submit}>
    {#if !given}
      <div class="tabs" role="group" aria-label={t('kind')}>
        {#each Object.keys(TEMPLATES) as Kind[] as one (one)}
          <button type="button" aria-pressed={kind === one} onclick={() => kind === one || chooseKind(one)}>
            {t(`bridge.kind.${one}`)}
          </button>
        {/each}
      </div>
      <p class="none about">{t(`bridge.about.${kind}`)}</p>
      <div class="columns">
        <label><span>{t('name')}</span><input bind:value={name} required spellcheck="false" /></label>
        {#if vhosts.data && vhosts.data.length > 1}
          <label>
            <span>{t('vhost')}</span>
            <select value={vhost} onchange={(event) => chooseVhost(event.currentTarget.value)}>
              {#each vhosts.data as one (one)}<option value={one}>{one}</option>{/each}
            </select>
          </label>
        {/if}
      </div>
    {/if}

    {#if text !== undefined}
      <label>
        <span>{t('bridge.definition')}</span>
        <textarea
          value={text}
          oninput={(event) => typeJson(event.currentTarget.value)}
          rows="12"
          spellcheck="false"
          autocomplete="off"></textarea>
        <small>{t(value === undefined ? 'bridge.definition.invalid' : 'bridge.definition.about')}</small>
      </label>
    {:else if Array.isArray(value)}
      <UpstreamSet entries={value} {vhost} {onchange} />
    {:else if isDefinition(value) && kind === 'shovel'}
      <div class="columns ends">
        {#each SIDES as side (side)}
          <ShovelEnd definition={value} {side} {vhost} vhosts={vhosts.data ?? []} {onchange} />
        {/each}
      </div>
      <BridgeOptions definition={value} options={SHOVEL_OPTIONS} {onchange} />
    {:else if isDefinition(value)}
      {const definition = $derived(value)}
      <PeerFields
        uri={definition.uri}
        place="amqp091"
        onchange={(uri) => onchange(changed(definition, { uri }))}
      />
      <div class="columns">
        {#each ['exchange', 'queue'] as const as key (key)}
          <label>
            <span>{t(`bridge.upstream.${key}`)}</span>
            <input
              value={textOf(definition[key])}
              oninput={(event) =>
                onchange(changed(definition, { [key]: event.currentTarget.value || undefined }))}
              placeholder={t('bridge.upstream.same')}
              spellcheck="false"
            />
          </label>
        {/each}
      </div>
      <BridgeOptions {definition} options={UPSTREAM_OPTIONS} {onchange} />
    {/if}

    <div class="results" role="status">
      {#if testing.isRunning}
        <p class="none">{t('bridge.testing')}</p>
      {:else if tested && tested.value === value}
        {#each tested.peers as peer, at (at)}
          <div class={['verdict', { critical: peer.reason }]}>
            <Icon name={peer.reason ? 'warning' : 'check'} />
            <div>
              <strong class="name">{peer.uri}</strong>
              {#if peer.reason}<BridgeFault of={peer} hasDetail />{:else}<div>{t('bridge.tested')}</div>{/if}
            </div>
          </div>
        {:else}
          <div class="verdict"><Icon name="check" /> {t('bridge.tested.local')}</div>
        {/each}
      {/if}
    </div>
    <Failure error={saving.error ?? testing.error ?? vhosts.error} />
    <div class="buttons">
      <button
        type="button"
        class="quiet view"
        disabled={!hasForm}
        onclick={() => (text = text === undefined ? JSON.stringify(value, null, 2) : undefined)}
      >
        <Icon name="code" />
        {t(text === undefined ? 'bridge.as_json' : 'bridge.as_form')}
      </button>
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      {#if kind !== 'federation-upstream-set'}
        <button type="button" disabled={testing.isRunning || value === undefined} onclick={test}>
          {t('bridge.test')}
        </button>
      {/if}
      <button class="primary" disabled={saving.isRunning || value === undefined}>
        {t(given ? 'save' : 'create')}
      </button>
    </div>
  </form>
</Dialog>

<style>
  form :global(.columns) {
    display: grid;
    grid-template-columns: repeat(2, minmax(0, 1fr));
    gap: 0 1rem;
  }
  .about {
    max-width: none;
    margin: -0.3rem 0 0.9rem;
  }
  .verdict {
    display: flex;
    gap: 0.6rem;
    margin: 0.5rem 0;
    padding: 0.5rem 0.8rem;
  }
  .verdict > :global(svg) {
    margin-top: 0.12rem;
    color: var(--edge);
  }
  .view {
    margin-right: auto;
    padding-left: 0;
  }
  @media (max-width: 44rem) {
    form .ends {
      grid-template-columns: minmax(0, 1fr);
    }
  }
</style>
