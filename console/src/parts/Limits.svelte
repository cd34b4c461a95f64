<!-- Limits of a user or a virtual host. An empty field is no limit. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path, request } from '../lib/api';
  import { notify } from '../lib/notices.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    url: string;
    /** Those besides the publish rates, which users and virtual hosts both have. */
    own: readonly ('max-connections' | 'max-channels' | 'max-queues' | 'max-stored-bytes')[];
    values: Record<string, number>;
    ondone: () => void;
  }
  const { url, own, values, ondone }: Props = $props();
  const names = [...own, 'max-publish-rate', 'max-publish-bytes-rate'] as const;
  const action = new Action();
  /** RabbitMQ's tools set -1 for no limit. */
  const limits = Object.fromEntries(Object.entries(values).filter(([, value]) => value >= 0));
  const typed = $state(Object.fromEntries(names.map((name) => [name, limits[name]])));
  /** What the fields began with. A limit that somebody else has changed since then stays. */
  const read: Record<string, number | undefined> = { ...limits };

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const changed = names.filter((name) => (typed[name] ?? undefined) !== read[name]);
    const isDone = await action.run(async () => {
      for (const name of changed) {
        const value = typed[name];
        if (value == null) await request('DELETE', url + path(name));
        else await request('PUT', url + path(name), { value });
        read[name] = value ?? undefined;
      }
    });
    if (!isDone) return;
    notify(t('saved'));
    ondone();
  }
</script>

<Failure error={action.error} />
<form class="row" onsubmit={submit}>
  {#each names as name (name)}
    <label>
      <span>{t(`limit.${name}`)}</span>
      <input type="number" min="0" step="1" bind:value={typed[name]} placeholder={t('unlimited')} />
    </label>
  {/each}
  <button disabled={action.isRunning}>{t('save')}</button>
</form>
<p class="none">{t('limits.rates')}</p>
