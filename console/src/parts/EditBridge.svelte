<!-- Creates a bridge, or changes one. The server keeps a password whose mask comes back. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { BridgeKind, BridgeRow, RabbitVhostTotals } from '../lib/answers';
  import { get, path, refuseExisting, request } from '../lib/api';
  import { parseExactly } from '../lib/json';
  import { live } from '../lib/live.svelte';
  import { go } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    bridge?: BridgeRow;
    onclose: () => void;
    ondone?: () => void;
  }
  const { bridge, onclose, ondone }: Props = $props();

  /** The kinds that are parameters, each with the beginning of a definition. */
  const TEMPLATES: Partial<Record<BridgeKind, unknown>> = {
    shovel: { 'src-uri': 'amqp://', 'src-queue': '', 'dest-uri': 'amqp://', 'dest-queue': '' },
    'federation-upstream': { uri: '' },
    'federation-upstream-set': [{ upstream: '' }],
  };
  const KINDS = Object.keys(TEMPLATES) as BridgeKind[];
  const written = (definition: unknown) => JSON.stringify(definition, null, 2);

  const action = new Action();
  const vhosts = live((signal) => get<RabbitVhostTotals[]>('/vhosts?columns=name', signal));
  let name = $state(bridge?.name ?? '');
  let vhost = $state(bridge?.vhost);
  let kind = $state<BridgeKind>(bridge?.kind ?? 'shovel');
  let text = $state(written(bridge?.definition ?? TEMPLATES.shovel));
  const value = $derived.by(() => {
    try {
      return parseExactly(text);
    } catch {
      return undefined;
    }
  });

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const place = vhost ?? '/';
    const isDone = await action.run(async () => {
      if (!bridge) await refuseExisting(`/parameters${path(kind, place)}`, name);
      await request('PUT', `/parameters${path(kind, place, name)}`, { value });
    });
    if (!isDone) return;
    onclose();
    ondone?.();
    if (!bridge) go(['bridges', place, kind, name]);
  }
</script>

<Dialog title={t(bridge ? 'bridge.change' : 'bridge.add')} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error ?? vhosts.error} />
    {#if !bridge}
      <label><span>{t('name')}</span><input bind:value={name} required spellcheck="false" /></label>
      {#if vhosts.data}
        <label>
          <span>{t('vhost')}</span>
          <select bind:value={vhost}>
            {#each vhosts.data as one (one.name)}<option value={one.name}>{one.name}</option>{/each}
          </select>
        </label>
      {/if}
      <label>
        <span>{t('kind')}</span>
        <select bind:value={kind} onchange={() => (text = written(TEMPLATES[kind]))}>
          {#each KINDS as one (one)}<option value={one}>{t(`bridge.kind.${one}`)}</option>{/each}
        </select>
      </label>
    {/if}
    <label>
      <span>{t('bridge.definition')}</span>
      <textarea bind:value={text} rows="9" spellcheck="false" autocomplete="off"></textarea>
      <small>{t(value === undefined ? 'bridge.definition.invalid' : 'bridge.definition.about')}</small>
    </label>
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning || value === undefined}>
        {t(bridge ? 'save' : 'create')}
      </button>
    </div>
  </form>
</Dialog>
