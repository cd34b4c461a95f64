<!-- One virtual host: who may enter, and its limits. -->
<script lang="ts">
  import { get, path } from '../lib/api';
  import { count } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import type { Permission, UserRow, Vhost } from '../lib/objects';
  import { go, to } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import ConfirmDeletion from '../parts/ConfirmDeletion.svelte';
  import EditVhost from '../parts/EditVhost.svelte';
  import Failure from '../parts/Failure.svelte';
  import Limits from '../parts/Limits.svelte';
  import Title from '../parts/Title.svelte';

  const { name }: { name: string } = $props();
  const url = `/vhosts${path(name)}`;
  const vhost = live((signal) => get<Vhost>(url, signal));
  const permissions = live((signal) => get<Permission[]>(`${url}/permissions`, signal));
  const residents = live(async (signal) => {
    const users = await get<UserRow[]>('/users?columns=name,home', signal);
    return users.filter(({ home }) => home === name).map((user) => user.name);
  });
  const users = $derived(residents.data?.join(', '));
  let dialog = $state<'change' | 'delete' | undefined>();
  const close = () => (dialog = undefined);
</script>

<Title title={name} parent={{ label: t('page.access'), href: to(['users']) }}>
  {#snippet about()}{vhost.data?.description || t('vhost')}{/snippet}
  {#snippet actions()}
    <a class="button" href={to(['queues'], { vhost: name })}>{t('kinds.queue')}</a>
    <button onclick={() => (dialog = 'change')} disabled={!vhost.data}>{t('vhost.change')}</button>
    <button class="danger" onclick={() => (dialog = 'delete')}>{t('delete')}</button>
  {/snippet}
</Title>

<Failure error={vhost.error} />
{#if vhost.data}
  <dl class="figures">
    <div>
      <dt>{t('messages')}</dt>
      <dd>{count(vhost.data.messages)}</dd>
    </div>
    <div>
      <dt>{t('queue_type.default')}</dt>
      <dd>{vhost.data.default_queue_type}</dd>
    </div>
    <div>
      <dt>{t('vhost.protected')}</dt>
      <dd>{t(vhost.data.protected_from_deletion ? 'yes' : 'no')}</dd>
    </div>
  </dl>
  <section>
    <h2>{t('vhost.users')}</h2>
    {#if permissions.data?.length === 0}<p class="none">{t('vhost.users.none')}</p>{/if}
    <ul class="plain">
      {#each permissions.data ?? [] as { user } (user)}
        <li><a class="name" href={to(['users', user])}>{user}</a></li>
      {/each}
    </ul>
    {#if users}<p class="name">{t('home.of', { users })}</p>{/if}
  </section>
  <section>
    <h2>{t('limits')}</h2>
    <Limits
      url="/vhost-limits{path(name)}"
      own={['max-connections', 'max-queues', 'max-stored-bytes']}
      values={vhost.data.limits}
      ondone={() => vhost.reload()}
    />
  </section>
{/if}

{#if dialog === 'change' && vhost.data}
  <EditVhost vhost={vhost.data} onclose={close} ondone={() => vhost.reload()} />
{:else if dialog === 'delete'}
  <ConfirmDeletion
    title={t('vhost.delete.title')}
    {name}
    {url}
    loss={(count) => t('vhost.delete.loss', { count })}
    note={users ? t('home.loss', { users }) : ''}
    count={async () => (await get<Vhost>(url)).messages}
    ondone={() => go(['users'])}
    onclose={close}
  />
{/if}
