<!-- The settings in use, and where each was set. -->
<script lang="ts">
  import type { SettingRow as Setting } from '../../lib/answers';
  import { get } from '../../lib/api';
  import { live } from '../../lib/live.svelte';
  import { change, route } from '../../lib/route.svelte';
  import { scrollsByKeys } from '../../lib/scrolling';
  import { t } from '../../lib/words.svelte';
  import Failure from '../../parts/Failure.svelte';
  import NameFilter from '../../parts/NameFilter.svelte';
  import SettingValue from '../../parts/SettingValue.svelte';
  import Warnings from '../../parts/Warnings.svelte';

  let warnings = $state.raw<string[]>([]);
  const settings = live((signal) =>
    get<Setting[]>('/troika/settings', signal, (texts) => (warnings = texts)),
  );
  const text = $derived(route.query.get('name') ?? '');
  const isShort = $derived(route.query.get('set') === 'true');
  const shown = $derived(
    settings.data?.filter(
      ({ key, source }) => key.includes(text.toLowerCase()) && !(isShort && source === 'default'),
    ),
  );
</script>

<p class="none">{t('configuration.about')}</p>
<div class="tools">
  <NameFilter />
  <label class="check">
    <input type="checkbox" checked={isShort} onchange={() => change({ set: isShort ? undefined : 'true' })} />
    {t('configuration.set')}
  </label>
</div>
<Failure error={settings.error} />
<Warnings {warnings} />
{#if shown?.length === 0}
  <p class="empty">{t('filter.empty')}</p>
{:else if shown}
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('setting')}</th>
          <th scope="col">{t('value')}</th>
          <th scope="col">{t('from')}</th>
        </tr>
      </thead>
      <tbody>
        {#each shown as { key, value, source, place } (key)}
          <tr>
            <th scope="row"><code class="name">{key}</code></th>
            <td class="value"><SettingValue name={key} {value} /></td>
            <td class={{ none: source === 'default' }}>
              {t(`source.${source}`)}
              {#if place}<span class="name">{place}</span>{/if}
            </td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
{/if}

<style>
  .value {
    min-width: 9rem;
  }
</style>
