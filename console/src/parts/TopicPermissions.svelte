<!-- Which routing keys a user may use with an exchange. Without a row, all. -->
<script lang="ts">
  import { get, path, request } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import { exchangeName, type TopicPermission } from '../lib/objects';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';
  import Current from './Current.svelte';
  import EditTopicPermission from './EditTopicPermission.svelte';
  import Failure from './Failure.svelte';

  /** `vhosts` are those that the user may enter. */
  const { user, vhosts }: { user: string; vhosts: string[] } = $props();
  const PATTERNS = ['write', 'read'] as const;
  const rows = live((signal) => get<TopicPermission[]>(`/users${path(user, 'topic-permissions')}`, signal));
  let edited = $state.raw<{ row?: TopicPermission } | undefined>();
  let removed = $state.raw<TopicPermission | undefined>();

  const urlOf = ({ vhost, exchange }: TopicPermission) =>
    `/topic-permissions${path(vhost, user, exchangeName(exchange))}`;
</script>

<section>
  <header class="section">
    <h2>{t('topic_permissions')}</h2>
    <button onclick={() => (edited = {})} disabled={vhosts.length === 0}>{t('topic_permissions.add')}</button>
  </header>
  <p class="none">{t('topic_permissions.about')}</p>
  <Failure error={rows.error} />
  {#if rows.data && rows.data.length > 0}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('kind.exchange')}</th>
            <th scope="col">{t('vhost')}</th>
            {#each PATTERNS as one (one)}<th scope="col">{t(`permission.${one}`)}</th>{/each}
            <th scope="col"><span class="hidden">{t('change')}</span></th>
          </tr>
        </thead>
        <tbody>
          {#each rows.data as row (`${row.vhost}\n${row.exchange}`)}
            <tr>
              <th scope="row" class="name">{row.exchange}</th>
              <td class="name">{row.vhost}</td>
              {#each PATTERNS as one (one)}<td><code class="name">{row[one] || '–'}</code></td>{/each}
              <td class="actions">
                <button class="quiet" onclick={() => (edited = { row })}>{t('change')}</button>
                <button class="quiet" onclick={() => (removed = row)}>{t('binding.remove')}</button>
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  {/if}
</section>

{#if removed}
  {const row = $derived(removed)}
  <Confirm
    vhost={row.vhost}
    title={t('topic_permissions.remove.title')}
    loss={t('topic_permissions.remove.loss', { user, exchange: exchangeName(row.exchange) })}
    verb={t('binding.remove')}
    done={t('saved')}
    run={() => request('DELETE', urlOf(row))}
    ondone={() => rows.reload()}
    onclose={() => (removed = undefined)}
  />
{/if}

{#if edited}
  {const onclose = () => (edited = undefined)}
  <Current url={edited.row && urlOf(edited.row)} {onclose}>
    {#snippet children(seen: TopicPermission[] | undefined)}
      <EditTopicPermission {user} {vhosts} {seen} {onclose} ondone={() => rows.reload()} />
    {/snippet}
  </Current>
{/if}
