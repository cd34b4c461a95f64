<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { logIn } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from '../parts/Failure.svelte';
  import Preferences from '../parts/Preferences.svelte';

  const action = new Action();
  let name = $state('');
  let password = $state('');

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
    <Failure error={action.error} />
    <label>
      <span>{t('user')}</span>
      <input bind:value={name} required autocomplete="username" autocapitalize="none" spellcheck="false" />
    </label>
    <label>
      <span>{t('password')}</span>
      <input type="password" bind:value={password} required autocomplete="current-password" />
    </label>
    <button class="primary" disabled={action.isRunning}>{t('login')}</button>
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
  .primary {
    width: 100%;
    justify-content: center;
    margin-top: 0.5rem;
  }
</style>
