<!-- Limits of a user or a virtual host. An empty field is no limit. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path, request, RequestError } from '../lib/api';
  import { notify } from '../lib/notices.svelte';
  import { onlyIf } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    url: string;
    /** Those besides the publish rates, which users and virtual hosts both have. */
    own: readonly ('max-connections' | 'max-channels' | 'max-queues' | 'max-stored-bytes')[];
    values: Record<string, number>;
    ondone: () => Promise<void>;
  }
  const { url, own, values, ondone }: Props = $props();
  const names = [...own, 'max-publish-rate', 'max-publish-bytes-rate'] as const;
  const action = new Action();
  /** What the fields began with. A limit that somebody else has changed since then stays. */
  let read: Record<string, number | undefined> = { ...values };
  /** RabbitMQ's tools set -1 for no limit. */
  const limitOf = (name: string) => ((read[name] ?? -1) < 0 ? undefined : read[name]);
  const fields = () => Object.fromEntries(names.map((name) => [name, limitOf(name)]));
  let typed = $state(fields());

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const changed = names.filter((name) => (typed[name] ?? undefined) !== limitOf(name));
    const isDone = await action.run(async () => {
      for (const name of changed) {
        const value = typed[name] ?? undefined;
        // The version of a limit is its value.
        const headers = onlyIf(name in read ? `"${read[name]}"` : undefined);
        if (value === undefined) await request('DELETE', url + path(name), undefined, { headers });
        else await request('PUT', url + path(name), { value }, { headers });
        if (value === undefined) delete read[name];
        else read[name] = value;
      }
    });
    if (isDone) notify(t('saved'));
    else if (action.error?.status === 412) action.error = new RequestError(412, 'changed', '');
    else return;
    await ondone();
    read = { ...values };
    typed = fields();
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
