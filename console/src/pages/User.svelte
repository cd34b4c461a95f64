<!-- One user: what it may do in each virtual host, and its limits. -->
<script lang="ts">
  import { get, path, request } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import type { Permission, UserRow, Vhost } from '../lib/objects';
  import { go, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Current from '../parts/Current.svelte';
  import EditPermission from '../parts/EditPermission.svelte';
  import EditUser from '../parts/EditUser.svelte';
  import Failure from '../parts/Failure.svelte';
  import Limits from '../parts/Limits.svelte';
  import Rights from '../parts/Rights.svelte';
  import SecretKey from '../parts/SecretKey.svelte';
  import Title from '../parts/Title.svelte';
  import TopicPermissions from '../parts/TopicPermissions.svelte';

  const { name }: { name: string } = $props();
  const url = `/users${path(name)}`;
  const user = live((signal) => get<UserRow>(url, signal));
  const permissions = live((signal) => get<Permission[]>(`${url}/permissions`, signal));
  const vhosts = live((signal) => get<Vhost[]>('/vhosts?columns=name', signal));

  let dialog = $state<'change' | 'delete' | undefined>();
  /** The virtual host whose permissions are changed. */
  let edited = $state<string | undefined>();
  const close = () => (dialog = undefined);
  const of = (vhost: string) => permissions.data?.find((one) => one.vhost === vhost);
</script>

<Title title={name} parent={{ label: t('page.access'), href: to(['users']) }}>
  {#snippet about()}{user.data?.tags.join(', ') || t('tags.none')}
    {#if user.data?.home}· {t('home')}: <span class="name">{user.data.home}</span>{/if}
  {/snippet}
  {#snippet actions()}
    <a class="button" href={to(['messages'], { view: 'explain', user: name })}>{t('user.explain')}</a>
    <button onclick={() => (dialog = 'change')} disabled={!user.data}>{t('user.change')}</button>
    <button class="danger" onclick={() => (dialog = 'delete')} disabled={name === session.user?.name}>
      {t('delete')}
    </button>
  {/snippet}
</Title>

<Failure error={user.error} />
{#if user.data && permissions.data}
  {const home = $derived(user.data.home)}
  {#if home && !of(home)}
    {const isGone = $derived(vhosts.data?.every((vhost) => vhost.name !== home))}
    <p class="verdict warning name" role="note">{t(isGone ? 'home.gone' : 'home.closed', { home })}</p>
  {/if}
  <section>
    <h2>{t('permissions')}</h2>
    <p class="none">{t('permissions.about')}</p>
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('vhost')}</th>
            <th scope="col">{t('permission.configure')}</th>
            <th scope="col">{t('permission.write')}</th>
            <th scope="col">{t('permission.read')}</th>
            <th scope="col"><span class="hidden">{t('change')}</span></th>
          </tr>
        </thead>
        <tbody>
          {#each vhosts.data ?? [] as { name: vhost } (vhost)}
            {const permission = $derived(of(vhost))}
            <tr>
              <th scope="row" class="name">{vhost}</th>
              {#if permission}
                {#each [permission.configure, permission.write, permission.read] as pattern, at (at)}
                  <td><code class="name">{pattern || '–'}</code></td>
                {/each}
              {:else}
                <td colspan="3" class="none">{t('permission.none')}</td>
              {/if}
              <td class="actions">
                <button class="quiet" onclick={() => (edited = vhost)}>
                  {t(permission ? 'change' : 'permission.grant')}
                </button>
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </section>
  {const entered = $derived(permissions.data.map(({ vhost }) => vhost))}
  <TopicPermissions user={name} vhosts={entered} />
  <section>
    <h2>{t('limits')}</h2>
    <Limits
      url="/user-limits{path(name)}"
      own={['max-connections', 'max-channels']}
      values={user.data.limits}
      ondone={() => user.reload()}
    />
  </section>
  <SecretKey user={name} />
  <Rights user={name} vhosts={entered} />
{/if}

{#if edited !== undefined}
  {const vhost = edited}
  {const onclose = () => (edited = undefined)}
  <Current url={of(vhost) && `/permissions${path(vhost, name)}`} {onclose}>
    {#snippet children(permission: Permission | undefined)}
      <EditPermission user={name} {vhost} {permission} {onclose} ondone={() => permissions.reload()} />
    {/snippet}
  </Current>
{/if}
{#if dialog === 'change' && user.data}
  <EditUser user={user.data} onclose={close} ondone={() => user.reload()} />
{:else if dialog === 'delete'}
  <Confirm
    title={t('user.delete.title')}
    loss={t('user.delete.loss')}
    {name}
    verb={t('delete')}
    done={t('deleted', { name })}
    run={() => request('DELETE', url)}
    ondone={() => go(['users'])}
    onclose={close}
  />
{/if}
