<!-- Changes the number of queues of a RocketMQ topic. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import type { RatedTopic } from '../lib/answers';
  import { path } from '../lib/api';
  import { save } from '../lib/saving';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    vhost: string;
    name: string;
    shown: RatedTopic;
    onclose: () => void;
    ondone: () => void;
  }
  const { vhost, name, shown, onclose, ondone }: Props = $props();
  const seen = shown;
  const queues = seen.partitions.length;
  const action = new Action();
  let wanted = $state(queues);
  let hidesMessages = $state(false);

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const url = `/troika/topics${path(vhost, name)}`;
    if (!(await action.run(() => save(url, { queues: wanted, hide_messages: hidesMessages }, seen)))) return;
    onclose();
    ondone();
  }
</script>

<Dialog title={name} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    <label>
      <span>{t('partitions')}</span>
      <input type="number" min="1" step="1" required bind:value={wanted} />
      <small>{t('partitions.about')}</small>
    </label>
    {#if wanted < queues}
      <label class="check">
        <input type="checkbox" bind:checked={hidesMessages} />
        <span>{t('partitions.hide')}</span>
      </label>
    {/if}
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t('save')}</button>
    </div>
  </form>
</Dialog>
