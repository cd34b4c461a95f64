<!-- Changes how often a consumer group gets a failed message again. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { RatedGroup } from '../lib/answers';
  import { path } from '../lib/api';
  import { notify } from '../lib/notices.svelte';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    vhost: string;
    name: string;
    shown: RatedGroup;
    onclose: () => void;
    ondone: () => void;
  }
  const { vhost, name, shown, onclose, ondone }: Props = $props();
  const action = new Action();
  /** A group that only its members have named is not stored yet. */
  const seen = shown.group.retries === null ? undefined : shown;
  let retries = $state(shown.group.retries);

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const url = `/troika/groups${path(vhost, name)}`;
    if (!(await action.run(() => save(url, { retries }, seen)))) return;
    notify(t('saved'));
    onclose();
    ondone();
  }
</script>

<Dialog title={name} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    <label>
      <span>{t('retries')}</span>
      <input type="number" min="0" step="1" required bind:value={retries} />
      <small>{t('retries.about')}</small>
    </label>
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t('save')}</button>
    </div>
  </form>
</Dialog>
