<!-- A bridge with its links and its definition. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { BridgeKind, BridgeRow } from '../lib/answers';
  import { get, request } from '../lib/api';
  import { urlOf } from '../lib/bridges';
  import { count, rate, until } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import { notify } from '../lib/notices.svelte';
  import { go, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import BridgeEnd from '../parts/BridgeEnd.svelte';
  import BridgeFault from '../parts/BridgeFault.svelte';
  import State from '../parts/BridgeState.svelte';
  import Command from '../parts/Command.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import EditBridge from '../parts/EditBridge.svelte';
  import Failure from '../parts/Failure.svelte';
  import Time from '../parts/Time.svelte';
  import Title from '../parts/Title.svelte';

  const { vhost, kind, name }: { vhost: string; kind: BridgeKind; name: string } = $props();
  const url = $derived(urlOf({ vhost, kind, name }));
  const found = live((signal) => get<BridgeRow>(url, signal));
  const bridge = $derived(found.data);
  const action = new Action();
  let open = $state<'change' | 'skip' | 'delete' | undefined>();
  const onclose = () => (open = undefined);

  async function order(verb: 'pause' | 'resume' | 'restart') {
    if (!(await action.run(() => request('POST', `${url}/${verb}`)))) return;
    notify(t(`bridge.${verb}.done`));
    await found.reload();
  }
</script>

<Title title={name} parent={{ label: t('page.bridges'), href: to(['bridges']) }}>
  {#snippet about()}
    {#if bridge}
      {t(`bridge.kind.${bridge.kind}`)} · <span class="name">{vhost}</span> · <State state={bridge.state} />
    {/if}
  {/snippet}
  {#snippet actions()}
    {#if bridge}
      {#if bridge.links.some((link) => link.refused_message)}
        <button onclick={() => (open = 'skip')}>{t('bridge.skip')}</button>
      {/if}
      {#if bridge.state === 'paused'}
        <button onclick={() => order('resume')}>{t('bridge.resume')}</button>
      {:else if kind !== 'federation-upstream-set'}
        <button onclick={() => order('pause')}>{t('bridge.pause')}</button>
        {#if bridge.links.length > 0}<button onclick={() => order('restart')}>
            {t('bridge.restart')}
          </button>{/if}
      {/if}
      {#if bridge.definition}
        <button onclick={() => (open = 'change')}>{t('change')}</button>
        <button class="danger" onclick={() => (open = 'delete')}>{t('delete')}</button>
      {/if}
    {/if}
  {/snippet}
</Title>

<Failure error={action.error ?? found.error} />
{#if bridge}
  {#if bridge.state === 'paused' && bridge.reason}<section>
      <BridgeFault of={bridge} hasDetail />
    </section>{/if}
  {#if bridge.state === 'idle'}<p class="none">{t(`bridge.idle.${bridge.kind}`)}</p>{/if}
  {#if bridge.links.length > 0}
    <section>
      <h2>{t('bridge.links')}</h2>
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('bridge.source')}</th>
              <th scope="col">{t('bridge.target')}</th>
              <th scope="col">{t('state')}</th>
              <th scope="col" class="number">{t('bridge.rate')}</th>
              <th scope="col" class="number">{t('bridge.forwarded')}</th>
              <th scope="col" class="number">{t('bridge.unconfirmed')}</th>
              <th scope="col" class="number">{t('bridge.backlog')}</th>
            </tr>
          </thead>
          <tbody>
            {#each bridge.links as link, at (at)}
              <tr>
                <th scope="row"><BridgeEnd end={link.source} /></th>
                <td><BridgeEnd end={link.target} /></td>
                <td>
                  <State state={link.state} />
                  <small><Time at={link.since_ms} /></small>
                  <BridgeFault of={link} hasDetail />
                  {#if link.refused_message}
                    <div>{t('bridge.refused')} <span class="name">{link.refused_message}</span></div>
                  {/if}
                  {#if link.next_attempt_ms}
                    <div><small>{t('bridge.next', { time: until(link.next_attempt_ms) })}</small></div>
                  {/if}
                </td>
                <td class="number">{rate(link.rate)}</td>
                <td class="number">{count(link.forwarded)}</td>
                <td class="number">{count(link.unconfirmed)}</td>
                <td class="number">{count(link.backlog)}</td>
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    </section>
  {/if}
  {#if bridge.definition}
    <section>
      <h2>{t('bridge.definition')}</h2>
      <Command text={JSON.stringify(bridge.definition, null, 2)} />
    </section>
  {/if}

  {#if open === 'change'}
    <EditBridge {bridge} {onclose} ondone={found.reload} />
  {:else if open === 'skip'}
    <Confirm
      {vhost}
      title={t('bridge.skip.title')}
      loss={t('bridge.skip.loss')}
      verb={t('bridge.skip')}
      done={t('bridge.skip.done')}
      run={() => request('POST', `${url}/skip`)}
      ondone={found.reload}
      {onclose}
    />
  {:else if open === 'delete'}
    <Confirm
      {vhost}
      title={t('bridge.delete.title')}
      loss={t(kind === 'shovel' ? 'bridge.delete.loss' : 'bridge.delete.loss.upstream')}
      {name}
      verb={t('delete')}
      done={t('deleted', { name })}
      run={() => request('DELETE', url)}
      ondone={() => go(['bridges'])}
      {onclose}
    />
  {/if}
{/if}
