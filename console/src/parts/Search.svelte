<!-- Finds any object by its name. `/` or Ctrl K opens it; the arrow keys choose. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { showModal } from '../lib/focus';
  import type { Page } from '../lib/listing';
  import {
    clientName,
    type Connection,
    type Destination,
    pageOf,
    type Policy,
    type UserRow,
    type Vhost,
  } from '../lib/objects';
  import { places } from '../lib/navigation';
  import { to } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Icon, { type IconName } from './Icon.svelte';

  const { onclose }: { onclose: () => void } = $props();
  const FOUND_MAX = 12;
  const PAUSE_MS = 120;
  const NONE: { items: never[] } = { items: [] };

  interface Found {
    icon: IconName;
    label: string;
    detail: string;
    href: string;
  }

  let text = $state('');
  let objects = $state.raw<Found[]>([]);
  let chosen = $state(0);
  let dialog = $state<HTMLDialogElement>();

  const pages = $derived<Found[]>(
    places()
      .map(({ word, icon, path }) => ({ icon, label: t(word), detail: '', href: to(path) }))
      .filter(({ label }) => label.toLowerCase().includes(text.toLowerCase())),
  );
  const found = $derived([...objects, ...pages]);

  $effect(() => {
    const name = text.trim();
    if (name === '') {
      objects = [];
      return;
    }
    const ended = new AbortController();
    const timer = setTimeout(async () => {
      try {
        const next = await find(name, ended.signal);
        if (ended.signal.aborted) return;
        objects = next;
        chosen = 0;
      } catch {
        // The next letter asks again.
      }
    }, PAUSE_MS);
    return () => {
      clearTimeout(timer);
      ended.abort();
    };
  });

  async function find(name: string, signal: AbortSignal): Promise<Found[]> {
    const page = `page=1&page_size=${FOUND_MAX}`;
    const text = encodeURIComponent(name);
    const named = <T,>(url: string) => get<Page<T>>(`${url}?${page}&name=${text}`, signal);
    const [destinations, connections, policies, users, vhosts] = await Promise.all([
      named<Destination>('/troika/destinations'),
      get<Page<Connection>>(`/connections?${page}&client=${text}`, signal),
      named<Policy>('/policies'),
      // Others have no pages for these.
      session.isAdministrator ? named<UserRow>('/users') : NONE,
      session.isAdministrator ? named<Vhost>('/vhosts') : NONE,
    ]);
    return [
      ...destinations.items.map((one) => ({
        icon: one.kind,
        label: one.name || t('exchange.default'),
        detail: one.vhost,
        href: to(pageOf(one)),
      })),
      ...connections.items.map((one) => ({
        icon: 'connection' as const,
        label: clientName(one),
        detail: one.name,
        href: to(['connections', one.name]),
      })),
      ...users.items.map(({ name }) => ({
        icon: 'user' as const,
        label: name,
        detail: t('user'),
        href: to(['users', name]),
      })),
      ...vhosts.items.map(({ name }) => ({
        icon: 'access' as const,
        label: name,
        detail: t('vhost'),
        href: to(['vhosts', name]),
      })),
      ...policies.items.map(({ name, vhost }) => ({
        icon: 'policy' as const,
        label: name,
        detail: vhost,
        href: to(['policies']),
      })),
    ];
  }

  function open(element: HTMLDialogElement) {
    dialog = element;
    showModal(element);
  }

  function key(event: KeyboardEvent) {
    const step = { ArrowDown: 1, ArrowUp: -1 }[event.key];
    if (step) {
      event.preventDefault();
      chosen = (chosen + step + found.length) % Math.max(found.length, 1);
    } else if (event.key === 'Enter' && found[chosen]) {
      event.preventDefault();
      location.hash = found[chosen]!.href;
      dialog?.close();
    }
  }
</script>

<dialog {onclose} aria-label={t('search')} {@attach open}>
  <div class="field">
    <Icon name="search" />
    <input
      bind:value={text}
      onkeydown={key}
      placeholder={t('search.placeholder')}
      aria-label={t('search')}
      role="combobox"
      aria-expanded="true"
      aria-controls="found"
      aria-activedescendant={found[chosen] ? `found-${chosen}` : undefined}
      autocomplete="off"
      spellcheck="false"
    />
  </div>
  <ul id="found" role="listbox" aria-label={t('search')}>
    {#each found as { icon, label, detail, href }, at (at)}
      <li id="found-{at}" role="option" aria-selected={at === chosen}>
        <a {href} tabindex="-1" onclick={() => dialog?.close()} onmousemove={() => (chosen = at)}>
          <Icon name={icon} /><span class="name">{label}</span><small class="name">{detail}</small>
        </a>
      </li>
    {/each}
  </ul>
  {#if found.length === 0}<p class="none">{t('filter.empty')}</p>{/if}
</dialog>

<style>
  dialog {
    width: min(36rem, calc(100vw - 2rem));
    margin-top: 12dvh;
    padding: 0;
    border: 1px solid var(--line-strong);
    border-radius: 10px;
    background: var(--surface);
    color: var(--ink);
    box-shadow: 0 24px 60px rgb(0 0 0 / 0.28);
  }
  dialog::backdrop {
    background: rgb(8 14 11 / 0.4);
  }
  .field {
    display: flex;
    align-items: center;
    gap: 0.6rem;
    padding: 0.75rem 1rem;
    border-bottom: 1px solid var(--line);
  }
  .field input {
    flex: 1;
    border: none;
    background: none;
    font-size: 1.05rem;
    outline: none;
  }
  ul {
    max-height: 50dvh;
    margin: 0;
    padding: 0.4rem;
    overflow-y: auto;
    list-style: none;
  }
  a {
    display: flex;
    align-items: center;
    gap: 0.6rem;
    padding: 0.45rem 0.6rem;
    border-radius: 6px;
    color: var(--ink);
    text-decoration: none;
  }
  small {
    margin-left: auto;
  }
  [aria-selected='true'] a {
    background: var(--sunken);
  }
  .none {
    padding: 0 1rem 1rem;
  }
</style>
