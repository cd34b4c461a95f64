<!-- Users and virtual hosts. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { count } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import type { Permission, UserRow, Vhost } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import EditUser from '../parts/EditUser.svelte';
  import EditVhost from '../parts/EditVhost.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import Title from '../parts/Title.svelte';

  const forAdministrator = <T,>(url: string) =>
    live(async (signal) => (session.isAdministrator ? get<T[]>(url, signal) : []));
  const users = forAdministrator<UserRow>('/users');
  const permissions = forAdministrator<Permission>('/permissions');
  const vhosts = live((signal) => get<Vhost[]>('/vhosts', signal));
  let adding = $state<'user' | 'vhost' | undefined>();

  const entered = (user: string) =>
    permissions.data?.filter((permission) => permission.user === user).map(({ vhost }) => vhost) ?? [];
</script>

<Title title={t('page.access')} />

{#if session.isAdministrator}
  <section>
    <header class="section">
      <h2>{t('users')}</h2>
      <button class="primary" onclick={() => (adding = 'user')}><Icon name="plus" /> {t('user.add')}</button>
    </header>
    <Failure error={users.error} />
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('name')}</th>
            <th scope="col">{t('tags')}</th>
            <th scope="col">{t('vhosts')}</th>
            <th scope="col">{t('home')}</th>
            <th scope="col">{t('password')}</th>
          </tr>
        </thead>
        <tbody>
          {#each users.data ?? [] as user (user.name)}
            <tr>
              <th scope="row"><a class="name" href={to(['users', user.name])}>{user.name}</a></th>
              <td class="name">{user.tags.join(', ') || '–'}</td>
              <td class="name">{entered(user.name).join(', ') || t('user.vhosts.none')}</td>
              <td class="name">
                {user.home ?? '–'}
                {#if user.home && permissions.data && !entered(user.name).includes(user.home)}<span
                    class="badge"
                  >
                    {t('user.vhosts.none')}
                  </span>{/if}
              </td>
              <td>{t(user.password_hash ? 'yes' : 'no')}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  </section>
{/if}

<section>
  <header class="section">
    <h2>{t('vhosts')}</h2>
    {#if session.isAdministrator}
      <button onclick={() => (adding = 'vhost')}><Icon name="plus" /> {t('vhost.add')}</button>
    {/if}
  </header>
  <Failure error={vhosts.error} />
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('name')}</th>
          <th scope="col">{t('description')}</th>
          <th scope="col" class="number">{t('messages')}</th>
          <th scope="col">{t('queue_type.default')}</th>
        </tr>
      </thead>
      <tbody>
        {#each vhosts.data ?? [] as vhost (vhost.name)}
          <tr>
            <th scope="row">
              {#if session.isAdministrator}
                <a class="name" href={to(['vhosts', vhost.name])}>{vhost.name}</a>
              {:else}
                <span class="name">{vhost.name}</span>
              {/if}
            </th>
            <td class="name">{vhost.description || '–'}</td>
            <td class="number">{count(vhost.messages)}</td>
            <td>{vhost.default_queue_type}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
</section>

{#if adding === 'user'}
  <EditUser onclose={() => (adding = undefined)} />
{:else if adding === 'vhost'}
  <EditVhost onclose={() => (adding = undefined)} />
{/if}
