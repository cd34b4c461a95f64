<!-- Programs that work with this server as they are, by protocol and language. -->
<script lang="ts">
  import type { Listener } from '../lib/objects';
  import { change, route } from '../lib/route.svelte';
  import { loadSnippets, type Snippet, SNIPPET_PROTOCOLS } from '../lib/snippets';
  import { t } from '../lib/words.svelte';
  import Copy from './Copy.svelte';

  const { listeners }: { listeners: Listener[] } = $props();

  let snippets = $state.raw<Snippet[]>([]);
  let hasFailed = $state(false);
  loadSnippets().then(
    (loaded) => (snippets = loaded),
    () => (hasFailed = true),
  );

  const listenerOf = (protocol: string) => (protocol === 'amqp10' ? 'amqp' : protocol);
  const portOf = (protocol: string) => listeners.find((one) => one.protocol === listenerOf(protocol))?.port;
  const protocols = $derived(SNIPPET_PROTOCOLS.filter((protocol) => portOf(protocol) !== undefined));
  const protocol = $derived(protocols.find((one) => one === route.query.get('protocol')) ?? protocols[0]);
  const offered = $derived(snippets.filter((snippet) => snippet.protocol === protocol));
  const shown = $derived(offered.find(({ label }) => label === route.query.get('language')) ?? offered[0]);
  const code = $derived(
    shown?.code.replaceAll('HOST', location.hostname).replaceAll('PORT', String(portOf(shown.protocol))) ??
      '',
  );
</script>

{#if shown}
  <div class="choices">
    <div class="tabs" role="group" aria-label={t('protocol')}>
      {#each protocols as one (one)}
        <button type="button" aria-pressed={one === protocol} onclick={() => change({ protocol: one })}>
          {t(`start.${one}`)}
        </button>
      {/each}
    </div>
    <div class="tabs" role="group" aria-label={t('start.client')}>
      {#each offered as { label } (label)}
        <button
          type="button"
          aria-pressed={label === shown.label}
          onclick={() => change({ language: label })}
        >
          {label}
        </button>
      {/each}
    </div>
  </div>
  <div class="code">
    <code>{shown.install}</code>
    <Copy text={shown.install} />
  </div>
  <div class="code">
    <!-- svelte-ignore a11y_no_noninteractive_tabindex (a region that scrolls) -->
    <pre tabindex="0">{code}</pre>
    <Copy text={code} />
  </div>
  {#if protocol === 'openwire'}<p class="none">{t('start.openwire.others')}</p>{/if}
{:else if hasFailed}
  <p class="none">{t('start.failed')}</p>
{/if}

<style>
  .choices {
    display: grid;
    gap: 0.35rem;
    margin: 0 -0.65rem 1rem;
  }
  .code {
    position: relative;
    margin-bottom: 0.75rem;
  }
  .code > code {
    display: block;
    padding: 0.55rem 3rem 0.55rem 1rem;
    border: 1px solid var(--line);
    border-radius: 8px;
    overflow-wrap: anywhere;
  }
  .code :global(button) {
    position: absolute;
    top: 0.3rem;
    right: 0.4rem;
  }
</style>
