<!-- Finds the timelines of an id, or that of the message which the address names. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { Action } from '../lib/action.svelte';
  import type { FoundTimelines } from '../lib/answers';
  import { noneOf } from '../lib/rights';
  import { go, route } from '../lib/route.svelte';
  import { findTimelines, gapText, type TimelineQuery } from '../lib/timelines';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Timeline from './Timeline.svelte';

  const given = (name: string) => route.query.get(name) || undefined;
  const query: TimelineQuery = $derived(
    given('row') ? { vhost: given('vhost'), queue: given('queue'), row: given('row') } : { id: given('id') },
  );
  let id = $state('');
  let found = $state.raw<FoundTimelines | undefined>();
  /** Counts the searches, so that a late answer does not replace a newer one. */
  let searches = 0;
  const searching = new Action();

  async function search(asked: TimelineQuery) {
    const own = ++searches;
    found = searching.error = undefined;
    if (!asked.id && !asked.row) return;
    await searching.run(async () => {
      const result = await findTimelines(asked);
      if (own === searches) found = result;
    });
  }

  function submit(event: SubmitEvent) {
    event.preventDefault();
    const wanted = id.trim();
    if (wanted === '' || wanted === query.id) search(query);
    else go(['messages'], { view: 'timeline', id: wanted });
  }

  $effect(() => {
    const asked = query;
    untrack(() => {
      id = asked.id ?? '';
      search(asked);
    });
  });
</script>

<form onsubmit={submit}>
  <label><span>{t('timeline.id')}</span><input bind:value={id} spellcheck="false" /></label>
  <button class="primary" disabled={searching.isRunning}>{t('search')}</button>
</form>
<p class="none">{t('timeline.about')}</p>
<Failure error={searching.error} />
{#if searching.isRunning}<p role="status">{t('messages.searching')}</p>{/if}
{#if found}
  {#each found.timelines as timeline, at (at)}
    <Timeline {timeline} />
  {:else}
    <div class="empty">
      <p>{noneOf('timeline.none')}</p>
      {#each found.gaps as gap, at (at)}<p>{gapText(gap)}</p>{/each}
    </div>
  {/each}
  {#if found.timelines.some(({ gaps }) => gaps.length > 0)}
    {#each found.gaps.filter(({ gap }) => gap === 'node_silent') as gap (gap.node)}
      <p class="none">{gapText(gap)}</p>
    {/each}
  {/if}
  {#if !found.complete}<p class="none">{t('messages.more', { count: found.timelines.length })}</p>{/if}
{/if}

<style>
  form {
    display: flex;
    align-items: end;
    gap: 1rem;
  }
  label {
    flex: 0 1 32rem;
  }
  button {
    margin-bottom: 0.9rem;
  }
</style>
