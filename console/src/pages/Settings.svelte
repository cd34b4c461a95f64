<!-- The server itself. Its configuration and its log are for administrators. -->
<script lang="ts">
  import { change, route } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Title from '../parts/Title.svelte';
  import Changes from './settings/Changes.svelte';
  import Configuration from './settings/Configuration.svelte';
  import Definitions from './settings/Definitions.svelte';
  import Log from './settings/Log.svelte';
  import Server from './settings/Server.svelte';

  const VIEWS = {
    server: Server,
    configuration: Configuration,
    definitions: Definitions,
    changes: Changes,
    log: Log,
  };
  type View = keyof typeof VIEWS;
  const all = Object.keys(VIEWS) as View[];
  const offered = $derived<View[]>(session.isAdministrator ? all : ['server', 'definitions', 'changes']);
  const view = $derived(offered.find((one) => one === route.query.get('view')) ?? 'server');
  const Shown = $derived(VIEWS[view]);

  /** The filters of one view mean nothing in another. */
  function choose(next: View) {
    change({ view: next, name: undefined, vhost: undefined, page: undefined, sort: undefined });
  }
</script>

<Title title={t('page.settings')} />

<div class="tabs main" role="group" aria-label={t('page.settings')}>
  {#each offered as one (one)}
    <button aria-pressed={view === one} onclick={() => choose(one)}>{t(`settings.${one}`)}</button>
  {/each}
</div>
<Shown />
