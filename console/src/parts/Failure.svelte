<!-- What was refused, and by which rule: our words for the code, and the text of the server. -->
<script lang="ts">
  import {
    BODY_CUT,
    DOTS_AS_NAME,
    MORE_MESSAGES,
    type RequestError,
    RESULT_UNKNOWN,
    SIGN_ON_REFUSED,
    STILL_LOGGED_IN,
    UNAVAILABLE,
    UNREACHABLE,
  } from '../lib/api';
  import { route, to } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t, translated, type Word } from '../lib/words.svelte';
  import Icon from './Icon.svelte';

  const { error, onclose }: { error: RequestError | undefined; onclose?: () => void } = $props();

  const WORDS: Record<string, Word> = {
    [UNREACHABLE]: 'error.unreachable',
    [RESULT_UNKNOWN]: 'error.result_unknown',
    exists: 'error.exists',
    changed: 'error.changed',
    deleted: 'error.deleted',
    [SIGN_ON_REFUSED]: 'sign_on.failed',
    session_ended: 'error.session_ended',
    not_authorized: 'error.wrong_login',
    not_authorised: 'error.not_permitted',
    'Object Not Found': 'error.no_object',
    not_found: 'error.no_object',
    [UNAVAILABLE]: 'error.unavailable',
    [STILL_LOGGED_IN]: 'error.still_logged_in',
    [MORE_MESSAGES]: 'error.more_messages',
    [BODY_CUT]: 'error.body_cut',
    [DOTS_AS_NAME]: 'error.dots_as_name',
  };
  const word = $derived(error && (WORDS[error.code] ?? 'error.refused'));
  /** The code says as much as these texts. */
  const PLAIN = ['Not Found', 'Not_Authorized', ''];
  const CONFLICTS = ['exists', 'changed', 'deleted'];
</script>

{#if error && word}
  <p class="failure" role="alert">
    <Icon name="warning" />
    <span>
      {t(word)}
      {#if !PLAIN.includes(error.reason) && !CONFLICTS.includes(error.code)}<q>
          {translated(error.reason)}
        </q>{/if}
      {#if error.code === UNAVAILABLE && session.isMonitoring && route.path[0] !== 'cluster'}
        <a href={to(['cluster'])}>{t('cluster.see')}</a>
      {/if}
    </span>
    {#if onclose}<button onclick={onclose}>{t('close')}</button>{/if}
  </p>
{/if}

<style>
  .failure {
    display: flex;
    gap: 0.6rem;
    margin: 0 0 1rem;
    padding: 0.6rem 0.8rem;
    border-left: 3px solid var(--bad);
    background: var(--bad-ground);
    color: var(--ink);
  }
  .failure :global(svg) {
    flex: none;
    margin-top: 0.15em;
    color: var(--bad);
  }
  button {
    margin-left: auto;
  }
  a {
    color: var(--ink);
    white-space: nowrap;
  }
  q {
    quotes: none;
    overflow-wrap: anywhere;
    white-space: pre-wrap;
    color: var(--ink-2);
  }
</style>
