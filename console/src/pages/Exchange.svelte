<!-- One exchange: what it gets, and where its messages go. -->
<script lang="ts">
  import { get, path, request } from '../lib/api';
  import { rate } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import { type Binding, type Exchange } from '../lib/objects';
  import { rightsFor } from '../lib/rights';
  import { go, to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Bind from '../parts/Bind.svelte';
  import BindingMap from '../parts/BindingMap.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Settings from '../parts/EffectiveSettings.svelte';
  import Failure from '../parts/Failure.svelte';
  import KindMark from '../parts/KindMark.svelte';
  import Publish from '../parts/Publish.svelte';
  import Title from '../parts/Title.svelte';
  import Trouble from '../parts/Trouble.svelte';

  /** The default exchange is `amq.default` here. */
  const { vhost, name }: { vhost: string; name: string } = $props();
  const url = `/exchanges${path(vhost, name)}`;
  const may = rightsFor(vhost, 'exchange', name);
  const isBuiltIn = name.startsWith('amq.');
  const isDefault = name === 'amq.default';

  const exchange = live((signal) => get<Exchange>(url, signal));
  const outgoing = live((signal) => get<Binding[]>(`${url}/bindings/source`, signal));
  const incoming = live((signal) => get<Binding[]>(`${url}/bindings/destination`, signal));
  let dialog = $state<'publish' | 'outgoing' | 'incoming' | 'delete' | undefined>();
  const close = () => (dialog = undefined);
  const reloadBindings = () => Promise.all([outgoing.reload(), incoming.reload()]);
  const loss = $derived.by(() => {
    const delayed = exchange.data?.messages_delayed ?? 0;
    const bindings = t('exchange.delete.loss', { count: outgoing.data?.length ?? 0 });
    return delayed > 0 ? `${bindings} ${t('exchange.delete.delayed', { count: delayed })}` : bindings;
  });
</script>

<Title title={name} parent={{ label: t('page.destinations'), href: to(['queues']) }}>
  {#snippet mark()}<KindMark kind="exchange" />{/snippet}
  {#snippet about()}
    {#if exchange.data}
      <span class="name">{vhost}</span> · {t('kind.exchange')} · {exchange.data.type} ·
      {t(exchange.data.durable ? 'durable' : 'transient')}
      {#if exchange.data.internal}· {t('internal')}{/if}
      · {t('rate.in')}
      {rate(exchange.data.message_stats?.publish_in_details?.rate)}
    {/if}
  {/snippet}
  {#snippet actions()}
    {#if name !== 'amq.default'}<a
        class="button"
        href={to(['topology'], { vhost, focus: `exchange:${name}` })}
      >
        {t('page.topology')}
      </a>{/if}
    <a class="button" href={to(['messages'], { view: 'explain', vhost, exchange: isDefault ? '' : name })}>
      {t('messages.explain')}
    </a>
    {#if !isDefault && may('read')}<a class="button" href={to(['tail', vhost, 'exchange', name])}>
        {t('tail')}
      </a>{/if}
    {#if may('write')}<button onclick={() => (dialog = 'publish')}>{t('publish')}</button>{/if}
    {#if !isBuiltIn && may('configure')}
      <button class="danger" onclick={() => (dialog = 'delete')} disabled={!exchange.data || !outgoing.data}>
        {t('delete')}
      </button>
    {/if}
  {/snippet}
</Title>

<Failure error={exchange.error} />
{#if exchange.data}
  <Trouble {vhost} kind="exchange" name={isDefault ? '' : name} />
  <section>
    <header class="section">
      <h2>{t('exchange.outgoing')}</h2>
      {#if !isDefault && may('read')}<button onclick={() => (dialog = 'outgoing')}>
          {t('binding.add')}
        </button>{/if}
    </header>
    {#if outgoing.data?.length === 0}<p class="none">{t('exchange.outgoing.none')}</p>{/if}
    <BindingMap mayRemove={may('read')} bindings={outgoing.data ?? []} onremoved={reloadBindings} />
  </section>
  {#if !isDefault}
    <section>
      <header class="section">
        <h2>{t('exchange.incoming')}</h2>
        {#if may('write')}<button onclick={() => (dialog = 'incoming')}>{t('binding.incoming')}</button>{/if}
      </header>
      {#if incoming.data?.length === 0}<p class="none">{t('exchange.incoming.none')}</p>{/if}
      <BindingMap mayRemove={may('write')} bindings={incoming.data ?? []} onremoved={reloadBindings} />
    </section>
  {/if}
  <section>
    <h2>{t('settings')}</h2>
    <Settings declared={exchange.data.arguments} policy={exchange.data.policy} />
  </section>
{/if}

{#if dialog === 'publish'}
  <Publish {vhost} exchange={name} onclose={close} ondone={() => exchange.reload()} />
{:else if dialog === 'outgoing'}
  <Bind {vhost} end={{ source: name }} onclose={close} ondone={reloadBindings} />
{:else if dialog === 'incoming'}
  <Bind {vhost} end={{ destination: name, kind: 'e' }} onclose={close} ondone={reloadBindings} />
{:else if dialog === 'delete'}
  <Confirm
    {vhost}
    title={t('exchange.delete.title')}
    {loss}
    {name}
    verb={t('delete')}
    done={t('deleted', { name })}
    run={() => request('DELETE', url)}
    ondone={() => go(['queues'], { kind: 'exchange' })}
    onclose={close}
  />
{/if}
