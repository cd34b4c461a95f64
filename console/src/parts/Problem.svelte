<!-- What is wrong, for how long, and what can be done. -->
<script lang="ts">
  import { now } from '../lib/clock';
  import { contentsOf, type Finding, pageOfOwner, problemOf, valuesOf } from '../lib/diagnosis';
  import { bytes, duration, exactTime } from '../lib/format';
  import { withVhost } from '../lib/objects';
  import { t, translated, wordOr } from '../lib/words.svelte';
  import NextSteps from './NextSteps.svelte';

  const { finding }: { finding: Finding } = $props();
  /** Of an unknown one, there is only the text of the server. */
  const problem = $derived(problemOf(finding));
</script>

<div class={['problem', { stacked: finding.remedies ?? finding.next_steps }]}>
  <span>
    {problem ? t(`problem.${problem}`, valuesOf(finding)) : translated(finding.text)}
    {#if finding.since_ms}
      <time title={exactTime(finding.since_ms)}>
        · {t('verdict.since', { time: duration(Math.max(now() - finding.since_ms, 0), 1) })}
      </time>
    {:else if finding.oldest_ms}
      <time title={exactTime(finding.oldest_ms)}>
        · {t('verdict.oldest', { time: duration(Math.max(now() - finding.oldest_ms, 0), 1) })}
      </time>
    {/if}
    {#each contentsOf(finding) as [word, value] (word)}
      <small class="line">{t(word)} <q class="name">{value}</q></small>
    {/each}
    {#each finding.owners ?? [] as owner, at (at)}
      <small class="line">
        <a href={pageOfOwner(owner)}>
          {t(`owner.${owner.kind}`)}
          <span class="name">{withVhost(owner.name ?? '', owner.vhost)}</span>
        </a>
        · {bytes(owner.bytes)}
      </small>
    {/each}
  </span>
  {#if problem}<small>
      {#each finding.remedies ?? [] as remedy, at (at)}<span class="line">
          {t(`remedy.${remedy}`)}
        </span>{/each}
      {#if finding.next_steps}<NextSteps steps={finding.next_steps} />{:else}{wordOr(
          `advice.${problem}`,
          '',
        )}{/if}
    </small>{/if}
</div>

<style>
  .problem {
    display: grid;
    grid-template-columns: 1.3fr 1fr;
    align-items: baseline;
    gap: 0.1rem 1.25rem;
    overflow-wrap: anywhere;
  }
  .stacked {
    grid-template-columns: 1fr;
    gap: 0.4rem;
  }
  .line {
    display: block;
  }
  q {
    color: var(--ink);
  }
  a {
    color: var(--ink);
  }
  time {
    display: inline-block;
  }
  time,
  small {
    color: var(--ink-2);
  }
  @media (max-width: 56rem) {
    .problem {
      grid-template-columns: 1fr;
    }
  }
</style>
