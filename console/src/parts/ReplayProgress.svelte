<!-- How far a replay has come, and the button that cancels it. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { cancelReplay, type ReplayRow } from '../lib/replays';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Time from './Time.svelte';

  const { replay, oncancelled }: { replay: ReplayRow; oncancelled: () => void } = $props();
  const cancelling = new Action();

  async function cancel() {
    await cancelling.run(() => cancelReplay(replay));
    oncancelled();
  }
</script>

<div>
  <p role="status">
    {t('replay.numbered', { number: String(replay.number) })} → <span class="name">{replay.to}</span> ·
    <strong>{t(`replay.state.${replay.state}`)}</strong> ·
    {t('replay.sent', { count: replay.sent })}
    {#if replay.missed > 0}· {t('replay.missed', { count: replay.missed })}{/if}
    {#if replay.ended_ms}· <Time at={replay.ended_ms} />{/if}
  </p>
  {#if !replay.ended_ms}
    <progress max={Math.max(replay.total, 1)} value={replay.examined} aria-label={t('move.done.label')}
    ></progress>
    <button type="button" onclick={cancel} disabled={cancelling.isRunning}>{t('replay.cancel')}</button>
  {/if}
</div>
<Failure error={cancelling.error} />

<style>
  div {
    display: flex;
    flex-wrap: wrap;
    align-items: center;
    gap: 0.25rem 1rem;
    margin-bottom: 0.9rem;
  }
  p {
    flex-basis: 100%;
    margin: 0;
  }
  progress {
    flex: 1;
    accent-color: var(--accent);
  }
</style>
