<!-- Everything that is declared, as a file. Importing or applying one shows first what it will do. -->
<script lang="ts">
  import type { ImportPreview as Preview } from '../../lib/answers';
  import { Action } from '../../lib/action.svelte';
  import { path, request } from '../../lib/api';
  import { live } from '../../lib/live.svelte';
  import { notify } from '../../lib/notices.svelte';
  import { ownVhosts } from '../../lib/rights';
  import { session } from '../../lib/session.svelte';
  import { t } from '../../lib/words.svelte';
  import Failure from '../../parts/Failure.svelte';
  import Icon from '../../parts/Icon.svelte';
  import ImportPreview from '../../parts/ImportPreview.svelte';
  import Plan from '../../parts/Plan.svelte';

  const vhosts = live((signal) => ownVhosts(signal));
  const reading = new Action();
  const importing = new Action();
  let file = $state.raw<{ name: string; definitions: Blob; use: 'import' | 'apply' } | undefined>();
  let preview = $state.raw<Preview | undefined>();
  /** Where the objects of a single virtual host go; '' for a file that names all of them. */
  let vhost = $state('');

  async function choose(event: Event & { currentTarget: HTMLInputElement }, use: 'import' | 'apply') {
    const input = event.currentTarget;
    const chosen = input.files?.[0];
    if (!chosen) return;
    const text = await chosen.text();
    forget();
    // The server gets the text as it is, so that it can object to a repeated key.
    file = { name: chosen.name, definitions: new Blob([text]), use };
    vhost = isOfOne(text) ? (vhosts.data?.[0]?.name ?? '/') : '';
    input.value = '';
    await look();
  }

  /** Such a file has objects that name no virtual host. */
  function isOfOne(text: string): boolean {
    try {
      return JSON.parse(text).rabbitmq_definition_format === 'single_virtual_host';
    } catch {
      // The server refuses what is no JSON, and says so.
      return false;
    }
  }

  const within = () => (vhost === '' ? '' : path(vhost));

  async function look() {
    preview = undefined;
    if (file?.use !== 'import') return;
    await reading.run(async () => {
      preview = await request('POST', `/troika/definitions${within()}/preview`, file?.definitions);
    });
  }

  async function load() {
    const isDone = await importing.run(() => request('POST', `/definitions${within()}`, file?.definitions));
    // Even if some objects were refused, others exist now.
    if (!isDone) return look();
    notify(t('definitions.complete'));
    forget();
  }

  function forget() {
    file = undefined;
    preview = undefined;
    reading.error = undefined;
    importing.error = undefined;
  }
</script>

<section>
  <p>{t('definitions.about')}</p>
  <p class="none">{t('definitions.lacks')}</p>
  <div class="buttons start">
    {#if session.isAdministrator}
      <a class="button" href="api/definitions?download=definitions.json" download>
        <Icon name="download" />
        {t('definitions.export')}
      </a>
      <label class="button">
        {t('definitions.import')}
        <input
          class="hidden"
          type="file"
          accept="application/json,.json"
          onchange={(event) => choose(event, 'import')}
        />
      </label>
    {/if}
    <label class="button">
      {t('definitions.apply')}
      <input
        class="hidden"
        type="file"
        accept="application/json,.json"
        onchange={(event) => choose(event, 'apply')}
      />
    </label>
  </div>
</section>

{#if file}
  <section aria-live="polite">
    <h2>{t(file.use === 'apply' ? 'plan' : 'definitions.preview', { name: file.name })}</h2>
    <Failure error={reading.error ?? importing.error} />
    {#if (vhosts.data?.length ?? 0) > 1 || vhost !== '' || file.use === 'apply'}
      <form class="row">
        <label>
          <span>{t('definitions.into')}</span>
          <select bind:value={vhost} onchange={look}>
            <option value="">{t('definitions.into.named')}</option>
            {#each vhosts.data ?? [] as { name } (name)}<option value={name}>{name}</option>{/each}
          </select>
        </label>
      </form>
    {/if}
    {#if file.use === 'apply'}
      {#key file}{#key vhost}<Plan url="/troika/definitions{within()}" {file} onclose={forget} />{/key}{/key}
    {:else if preview}
      <ImportPreview {preview} />
      <div class="buttons start">
        <button class="primary" disabled={importing.isRunning} onclick={load}>{t('definitions.load')}</button>
        <button onclick={forget}>{t('cancel')}</button>
      </div>
    {/if}
  </section>
{/if}
