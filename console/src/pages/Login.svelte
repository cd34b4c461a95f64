<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { ConsoleSignOns } from '../lib/answers';
  import { get } from '../lib/api';
  import { logIn, session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Preferences from '../parts/Preferences.svelte';

  const action = new Action();
  let name = $state('');
  let password = $state('');
  let choices = $state.raw<ConsoleSignOns>({ providers: [], passwords: true });

  // Without an answer, the page asks for a password.
  get<ConsoleSignOns>('/troika/sign-on').then(
    (answer) => (choices = answer),
    () => {},
  );

  const signOn = (provider: number) =>
    action.run(async () => (await import('../lib/sign-on')).start(provider));

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!(await action.run(() => logIn(name, password)))) password = '';
  }
</script>

<svelte:head><title>{t('login')} · Troika</title></svelte:head>
<main>
  <form onsubmit={submit}>
    <img src="icon.svg" alt="" width="44" height="44" />
    <h1>Troika</h1>
    <Failure error={action.error ?? session.loginReason} />
    {#each choices.providers as label, provider (provider)}
      <button type="button" class="primary" disabled={action.isRunning} onclick={() => signOn(provider)}>
        {choices.providers.length > 1 ? label : t('sign_on')}
      </button>
    {/each}
    {#if choices.passwords}
      <label>
        <span>{t('user')}</span>
        <input bind:value={name} required autocomplete="username" autocapitalize="none" spellcheck="false" />
      </label>
      <label>
        <span>{t('password')}</span>
        <input type="password" bind:value={password} required autocomplete="current-password" />
      </label>
      <button class={{ primary: choices.providers.length === 0 }} disabled={action.isRunning}>
        {t('login')}
      </button>
    {/if}
  </form>
  <Preferences />
</main>

<style>
  main {
    display: grid;
    place-content: center;
    justify-items: center;
    gap: 2rem;
    min-height: 100dvh;
    padding: 1rem;
  }
  form {
    width: min(20rem, calc(100vw - 2rem));
  }
  h1 {
    margin: 0.75rem 0 1.5rem;
  }
  button + label {
    margin-top: 1.75rem;
  }
  button {
    width: 100%;
    justify-content: center;
    margin-top: 0.5rem;
  }
</style>
