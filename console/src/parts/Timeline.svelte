<!-- What has happened to one message. Names and ids are foreign text. -->
<script lang="ts">
  import type { TimelinePlace, TimelineRow } from '../lib/answers';
  import { bytes, count, exactTime } from '../lib/format';
  import { to } from '../lib/route.svelte';
  import { clockTime, details, gapText, placeLink, toneOf, took } from '../lib/timelines';
  import { language, t } from '../lib/words.svelte';
  import Icon from './Icon.svelte';

  const { timeline }: { timeline: TimelineRow } = $props();
  const name = $derived(timeline.message_id ?? timeline.correlation_id ?? timeline.routing_key);
  const facts = $derived(
    [
      [t('vhost'), timeline.vhost],
      [t('protocol'), timeline.protocol],
      [t('size'), bytes(timeline.payload_bytes)],
      [t('timeline.correlation'), timeline.correlation_id],
      [t('rocketmq.keys'), timeline.keys.join(' ')],
    ].filter(([, value]) => value),
  );
  const day = (time: number | undefined) => time && new Date(time).toDateString();
</script>

{#snippet link(place: TimelinePlace)}
  <span class="place">
    <a class="name" href={placeLink(timeline.vhost, place)}>{place.name}</a>
    {#if place.queue_offset !== undefined}
      <span class="none">
        {t('timeline.offset', { queue: place.queue_id ?? 0, offset: place.queue_offset })}
      </span>
    {/if}
  </span>
{/snippet}

<article class="panel">
  <h2 class="name">{name || t('timeline.unnamed')}</h2>
  <dl>
    {#each facts as [word, value] (word)}
      <div>
        <dt>{word}</dt>
        <dd class="name">{value}</dd>
      </div>
    {/each}
    {#if timeline.trace_id}
      <div>
        <dt>{t('timeline.trace')}</dt>
        <dd>
          <a class="name" href={to(['messages'], { view: 'timeline', id: timeline.trace_id })}>
            {timeline.trace_id}
          </a>
        </dd>
      </div>
    {/if}
  </dl>
  {#each timeline.gaps as gap, at (at)}
    <p class="gap"><Icon name="warning" /><span>{gapText(gap)}</span></p>
  {/each}
  <ol>
    {#each timeline.steps as step, at (at)}
      {const client = $derived(step.client)}
      <li class={[toneOf(step), { derived: step.derived }]}>
        <time datetime={new Date(step.at_ms).toISOString()} title={exactTime(step.at_ms)}>
          {day(step.at_ms) === day(timeline.steps[at - 1]?.at_ms)
            ? ''
            : new Date(step.at_ms).toLocaleDateString(language())}
          {clockTime(step.at_ms)}
        </time>
        <div>
          <strong>{t(`timeline.step.${step.step}`)}</strong>
          {#each step.places as place, at (at)}{@render link(place)}{/each}
          {#if step.more_places}<span>{t('timeline.more', { count: step.more_places })}</span>{/if}
          {#each details(step, timeline.protocol) as text, at (at)}<span class="name">{text}</span>{/each}
          {#if step.took_ms}<span class="none">{t('timeline.after', { time: took(step.took_ms) })}</span>{/if}
          {#if client}
            <p class="none name">
              {#if client.protocol === null}
                {t('timeline.bridge', { name: client.name ?? '' })}
              {:else}
                {[client.protocol, client.user, client.name, client.connection_name]
                  .filter(Boolean)
                  .join(' · ')}
              {/if}
            </p>
          {/if}
        </div>
      </li>
    {/each}
  </ol>
  {#each timeline.stored_in as place, at (at)}
    <p>
      <strong>{t(place.state === 'settled' ? 'timeline.kept' : 'timeline.now')}</strong>
      {@render link(place)}
    </p>
  {/each}
  {#if timeline.groups.length > 0}
    <h3>
      {t('timeline.groups', {
        done: count(timeline.groups.filter((one) => one.consumed).length),
        all: count(timeline.groups.length),
      })}
    </h3>
    <ul class="plain">
      {#each timeline.groups as { group, topic, consumed }, at (at)}
        <li>
          <a class="name" href={to(['groups', timeline.vhost, group])}>{group}</a>
          {t(consumed ? 'timeline.consumed' : 'timeline.unconsumed', { topic })}
        </li>
      {/each}
    </ul>
  {/if}
</article>

<style>
  article {
    margin-bottom: 1.25rem;
  }
  dl {
    display: flex;
    flex-wrap: wrap;
    gap: 0.2rem 1.5rem;
    margin: 0 0 1rem;
  }
  dl div {
    display: flex;
    gap: 0.5rem;
    min-width: 0;
  }
  dt {
    color: var(--ink-2);
    white-space: nowrap;
  }
  dd {
    margin: 0;
  }
  .gap {
    display: flex;
    gap: 0.6rem;
    margin: 0 0 0.75rem;
    padding: 0.5rem 0.8rem;
    border-left: 3px solid var(--warning);
    background: var(--warning-ground);
  }
  .gap :global(svg) {
    flex: none;
    margin-top: 0.15em;
  }
  ol {
    display: grid;
    grid-template-columns: min-content 1fr;
    margin: 0;
    padding: 0;
    list-style: none;
  }
  ol li {
    --tone: var(--ink-2);
    display: grid;
    grid-column: span 2;
    grid-template-columns: subgrid;
  }
  .good {
    --tone: var(--good);
  }
  ol .warning {
    --tone: var(--warning);
  }
  ol .bad {
    --tone: var(--bad);
  }
  time {
    padding: 0 1rem 0.6rem 0;
    color: var(--ink-2);
    font-variant-numeric: tabular-nums;
    text-align: right;
  }
  li > div {
    position: relative;
    display: flex;
    flex-wrap: wrap;
    align-content: start;
    gap: 0 0.6rem;
    min-width: 0;
    padding: 0 0 0.6rem 1rem;
    border-left: 2px solid var(--line);
  }
  li:last-child > div {
    border-color: transparent;
  }
  li > div::before {
    content: '';
    position: absolute;
    top: 0.35em;
    left: -6px;
    width: 10px;
    height: 10px;
    border: 2px solid var(--tone);
    border-radius: 50%;
    background: var(--tone);
  }
  .derived > div::before {
    background: var(--surface);
  }
  li p {
    width: 100%;
    max-width: none;
    margin: 0;
  }
  h3 {
    margin-top: 0.75rem;
  }
</style>
