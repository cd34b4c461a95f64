<!-- Lets a consumer group read a topic again, or skip messages. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path, request } from '../lib/api';
  import { notify } from '../lib/notices.svelte';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';

  interface Props {
    vhost: string;
    group: string;
    topics: string[];
    onclose: () => void;
    ondone: () => void;
  }
  const { vhost, group, topics, onclose, ondone }: Props = $props();
  const STARTS = ['time', 'first', 'next'] as const;
  const HOUR_MS = 3_600_000;

  const action = new Action();
  let topic = $state(topics[0] ?? '');
  let start = $state<(typeof STARTS)[number]>('time');
  let time = $state(local(Date.now() - HOUR_MS));

  /** As the field wants it: the time of the reader, without a zone. */
  function local(ms: number): string {
    const shifted = new Date(ms - new Date(ms).getTimezoneOffset() * 60_000);
    return shifted.toISOString().slice(0, 19);
  }

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    const url = `/troika/groups${path(vhost, group)}/reset`;
    const from = start === 'time' ? { time: new Date(time).getTime() } : start;
    if (!(await action.run(() => request('POST', url, { topic, start: from })))) return;
    notify(t('group.reset.done'));
    onclose();
    ondone();
  }
</script>

<Dialog title={t('group.reset.title', { name: group })} {vhost} {onclose}>
  <form onsubmit={submit}>
    <Failure error={action.error} />
    <label>
      <span>{t('kind.topic')}</span>
      <select bind:value={topic} required>
        {#each topics as name (name)}<option value={name}>{name}</option>{/each}
      </select>
    </label>
    <fieldset>
      <legend>{t('group.reset.from')}</legend>
      {#each STARTS as one (one)}
        <label class="check">
          <input type="radio" name="start" value={one} bind:group={start} />
          <span>{t(`group.reset.${one}`)}</span>
        </label>
      {/each}
    </fieldset>
    {#if start === 'time'}
      <label>
        <span>{t('group.reset.at')}</span>
        <input type="datetime-local" step="1" required bind:value={time} />
      </label>
    {/if}
    <p class="none">{t('group.reset.about')}</p>
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={action.isRunning}>{t('group.reset')}</button>
    </div>
  </form>
</Dialog>
