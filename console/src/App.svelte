<!-- The frame: menu, search, and the page that the address names. -->
<script lang="ts">
  import { onMount } from 'svelte';

  import { Action } from './lib/action.svelte';
  import { RequestError } from './lib/api';
  import { mayOpen, places } from './lib/navigation';
  import { notices } from './lib/notices.svelte';
  import { pageAt } from './lib/pages';
  import { route, to } from './lib/route.svelte';
  import { logOut, resume, session } from './lib/session.svelte';
  import { language, t } from './lib/words.svelte';
  import Login from './pages/Login.svelte';
  import Failure from './parts/Failure.svelte';
  import Icon from './parts/Icon.svelte';
  import OnDemand from './parts/OnDemand.svelte';
  import Preferences from './parts/Preferences.svelte';
  import Search from './parts/Search.svelte';
  import Staleness from './parts/Staleness.svelte';

  /** Pages of RabbitMQ's console that are parts of others here. */
  const MOVED: Record<string, string> = {
    exchanges: to(['queues'], { kind: 'exchange' }),
    channels: to(['connections']),
    vhosts: to(['users']),
    limits: to(['users']),
    nodes: to(['cluster']),
    shovels: to(['bridges']),
    'dynamic-shovels': to(['bridges']),
  };

  const first = $derived(route.path[0] ?? '');
  const page = $derived(pageAt(route.path));

  $effect(() => {
    const moved = route.path.length === 1 && Object.hasOwn(MOVED, first) ? MOVED[first] : undefined;
    if (moved) location.replace(moved);
  });

  let isSearching = $state(false);
  let isMenuOpen = $state(false);
  let failure = $state.raw<RequestError | undefined>();
  const leaving = new Action();
  const dismiss = () => (leaving.error = undefined);

  onMount(async () => {
    try {
      await resume();
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      failure = error;
    }
  });

  function key(event: KeyboardEvent) {
    const isTyping = (event.target as Element).matches('input, textarea, select');
    const isSearch = event.key === '/' ? !isTyping : event.key === 'k' && (event.ctrlKey || event.metaKey);
    if (!isSearch || !session.user || document.querySelector('dialog[open]')) return;
    event.preventDefault();
    isSearching = true;
  }
</script>

<svelte:window onkeydown={key} onhashchange={() => ((isMenuOpen = false), dismiss())} />

{#if failure && !session.user}
  <main class="alone"><Failure error={failure} /></main>
{:else if session.user === null}
  <Login />
{:else if session.user}
  <a
    class="skip"
    href="#content"
    onclick={(event) => (event.preventDefault(), document.getElementById('content')?.focus())}
  >
    {t('skip')}
  </a>
  <div class="frame">
    <header class="bar">
      <button
        class="quiet icon-only"
        aria-label={t('menu')}
        aria-expanded={isMenuOpen}
        onclick={() => (isMenuOpen = !isMenuOpen)}
      >
        <Icon name={isMenuOpen ? 'close' : 'menu'} />
      </button>
      <a class="brand" href={to([])}><img src="icon.svg" alt="" width="24" height="24" /> Troika</a>
      <button class="quiet icon-only" aria-label={t('search')} onclick={() => (isSearching = true)}>
        <Icon name="search" />
      </button>
    </header>
    <aside class={['side', { open: isMenuOpen }]}>
      <a class="brand" href={to([])}><img src="icon.svg" alt="" width="26" height="26" /> Troika</a>
      <button class="search" onclick={() => (isSearching = true)}>
        <Icon name="search" />
        {t('search')} <kbd>/</kbd>
      </button>
      <nav aria-label={t('menu')}>
        {#each places() as { word, icon, path, holds, isFirst } (word)}
          {const isCurrent = $derived(first === '' ? path.length === 0 : holds.includes(first))}
          <a href={to(path)} class={{ first: isFirst }} aria-current={isCurrent ? 'page' : undefined}>
            <Icon name={icon} />
            {t(word)}
          </a>
        {/each}
        <a href="docs/{language() === 'zh' ? 'zh/' : ''}index.html" target="_blank">
          <Icon name="guide" />
          {t('guides')}
        </a>
      </nav>
      <footer>
        <span class="user"><Icon name="user" /> <span class="name">{session.user.name}</span></span>
        <button class="quiet" onclick={() => leaving.run(logOut)}>{t('logout')}</button>
        <Preferences />
      </footer>
    </aside>
    <main id="content" tabindex="-1">
      <Staleness />
      <Failure error={leaving.error} onclose={dismiss} />
      {#key route.path.join('\n')}
        {#if !mayOpen(route.path)}
          <p class="empty">{t('page.forbidden')}</p>
        {:else if page}
          {const { load, props } = page}
          <OnDemand {load}>
            {#snippet children(Page)}<Page {...props} />{/snippet}
          </OnDemand>
        {:else}
          <p class="empty">{t('page.unknown')}</p>
        {/if}
      {/key}
    </main>
  </div>
  {#if isSearching}<Search onclose={() => (isSearching = false)} />{/if}
{/if}

<div class="notices" role="status">
  {#each notices() as { id, text, close } (id)}
    <p>
      {text}
      {#if close}<button onclick={close}>{t('close')}</button>{/if}
    </p>
  {/each}
</div>

<style>
  .alone {
    max-width: 40rem;
    margin: 20dvh auto;
    padding: 1rem;
  }
  .skip {
    position: absolute;
    left: -100rem;
    z-index: 3;
    padding: 0.5rem 1rem;
    background: var(--surface);
  }
  .skip:focus {
    left: 0.5rem;
    top: 0.5rem;
  }
  .frame {
    display: grid;
    grid-template-columns: 14.5rem minmax(0, 1fr);
    min-height: 100dvh;
  }
  .bar {
    display: none;
  }
  .side {
    position: sticky;
    top: 0;
    display: flex;
    flex-direction: column;
    height: 100dvh;
    padding: 1rem 0.75rem;
    overflow-y: auto;
  }
  .brand {
    display: flex;
    align-items: center;
    gap: 0.6rem;
    padding: 0 0.5rem;
    color: var(--ink);
    font-size: 1.1rem;
    font-weight: 650;
    letter-spacing: -0.01em;
    text-decoration: none;
  }
  .search {
    justify-content: start;
    margin: 1.25rem 0 1rem;
    color: var(--ink-2);
    font-weight: 400;
  }
  kbd {
    margin-left: auto;
    padding: 0 0.4rem;
    border: 1px solid var(--line-strong);
    border-radius: 4px;
    font: 0.85em var(--mono);
  }
  nav {
    display: grid;
    gap: 1px;
  }
  nav a {
    display: flex;
    align-items: center;
    gap: 0.65rem;
    padding: 0.42rem 0.5rem;
    border-radius: 6px;
    color: var(--ink-2);
    text-decoration: none;
  }
  nav a:hover {
    background: var(--sunken);
    color: var(--ink);
  }
  nav .first {
    margin-top: 0.75rem;
  }
  nav a[aria-current] {
    background: var(--sunken);
    color: var(--ink);
    font-weight: 600;
  }
  nav a[aria-current] :global(svg) {
    color: var(--accent);
  }
  footer {
    display: grid;
    grid-template-columns: 1fr auto;
    align-items: center;
    gap: 0.5rem;
    margin-top: auto;
    padding-top: 1.5rem;
  }
  footer :global(.preferences) {
    grid-column: 1 / -1;
  }
  .user {
    display: flex;
    align-items: center;
    gap: 0.5rem;
    min-width: 0;
    padding-left: 0.5rem;
  }
  main {
    border-left: 1px solid var(--line);
    padding: 1.75rem clamp(1rem, 3vw, 2.5rem) 4rem;
  }
  main:focus {
    outline: none;
  }
  .notices {
    position: fixed;
    right: 1.25rem;
    bottom: 1.25rem;
    z-index: 4;
    display: grid;
    gap: 0.5rem;
    max-width: min(26rem, calc(100vw - 2.5rem));
  }
  .notices p {
    margin: 0;
    padding: 0.7rem 1rem;
    border-radius: 8px;
    background: var(--ink);
    color: var(--ground);
    overflow-wrap: anywhere;
    box-shadow: 0 8px 24px rgb(0 0 0 / 0.2);
  }
  @media (max-width: 56rem) {
    .frame {
      grid-template-columns: minmax(0, 1fr);
      align-content: start;
    }
    main {
      border: none;
    }
    .bar {
      position: sticky;
      top: 0;
      z-index: 2;
      display: flex;
      align-items: center;
      justify-content: space-between;
      padding: 0.5rem 0.75rem;
      border-bottom: 1px solid var(--line);
      background: var(--ground);
    }
    .side {
      display: none;
    }
    .side.open {
      position: fixed;
      inset: 3.2rem 0 0;
      z-index: 2;
      display: flex;
      height: auto;
      background: var(--ground);
    }
    .side .brand,
    .side .search {
      display: none;
    }
  }
</style>
