<!-- What a user may do with each object of a virtual host: the permissions applied to its names. -->
<script lang="ts">
  import type { RightsRow as Right } from '../lib/answers';
  import { get, path } from '../lib/api';
  import { Listing, type Page } from '../lib/listing';
  import { live } from '../lib/live.svelte';
  import { pageOf } from '../lib/objects';
  import { change, route, to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Icon from './Icon.svelte';
  import KindMark from './KindMark.svelte';
  import NameFilter from './NameFilter.svelte';
  import Pager from './Pager.svelte';

  /** Those that the user may enter. */
  const { user, vhosts }: { user: string; vhosts: string[] } = $props();
  const ACTIONS = ['configure', 'write', 'read'] as const;
  const list = new Listing('name');
  const vhost = $derived(vhosts.find((name) => name === route.query.get('vhost')) ?? vhosts[0]);
  const rights = live(async (signal) =>
    vhost === undefined
      ? undefined
      : get<Page<Right>>(`/troika/users${path(user, 'rights', vhost)}?${list.parameters()}`, signal),
  );
</script>

<section>
  <h2>{t('rights')}</h2>
  {#if vhost === undefined}
    <p class="none">{t('rights.none')}</p>
  {:else}
    <div class="tools">
      <NameFilter />
      {#if vhosts.length > 1}
        <select
          value={vhost}
          aria-label={t('vhost')}
          onchange={(event) => change({ vhost: event.currentTarget.value, page: undefined })}
        >
          {#each vhosts as name (name)}<option value={name}>{name}</option>{/each}
        </select>
      {/if}
    </div>
    <Failure error={rights.error} />
    {#if rights.data?.items.length === 0}
      <p class="empty">{rights.data.total_count === 0 ? t('destinations.empty') : t('filter.empty')}</p>
    {:else if rights.data}
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              <th scope="col">{t('name')}</th>
              {#each ACTIONS as action (action)}<th scope="col" class="mark">
                  {t(`permission.${action}`)}
                </th>{/each}
            </tr>
          </thead>
          <tbody>
            {#each rights.data.items as right, at (at)}
              <tr>
                <th scope="row">
                  <span class="marked">
                    <KindMark kind={right.kind} />
                    <a class="name" href={to(pageOf({ ...right, vhost }))}>{right.name}</a>
                  </span>
                  {#if right.keys}
                    <small>
                      {t('rights.keys')}
                      <code class="name">{right.keys.write}</code>,
                      <code class="name">{right.keys.read}</code>
                    </small>
                  {/if}
                </th>
                {#each ACTIONS as action (action)}
                  <td class={['mark', { none: !right[action] }]}>
                    {#if right[action]}<Icon name="check" label={t('yes')} />{:else}{t('no')}{/if}
                  </td>
                {/each}
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
      <Pager page={rights.data} />
    {/if}
  {/if}
</section>

<style>
  .mark {
    width: 7rem;
    text-align: center;
  }
  @media (max-width: 56rem) {
    .mark {
      width: 3.5rem;
    }
  }
  .mark :global(svg) {
    color: var(--good);
  }
</style>
