<!-- The last lines of the server's log. New ones appear at the end. -->
<script lang="ts">
  import type { LogExcerpt } from '../../lib/answers';
  import { get } from '../../lib/api';
  import { live } from '../../lib/live.svelte';
  import { route } from '../../lib/route.svelte';
  import { t } from '../../lib/words.svelte';
  import Failure from '../../parts/Failure.svelte';
  import NameFilter from '../../parts/NameFilter.svelte';
  import Warnings from '../../parts/Warnings.svelte';

  const LINES_MAX = 2000;
  /** Colours for terminals. */
  const ESCAPES = /\x1b\[[0-9;]*m/g;
  /** Pixels from the end at which the reader is taken to follow it. */
  const END = 40;

  let warnings = $state.raw<string[]>([]);
  let next = 0;
  let lines = $state.raw<string[]>([]);
  let place = $state<HTMLElement>();

  const log = live(async (signal) => {
    const news = await get<LogExcerpt>(`/troika/log?from=${next}`, signal, (texts) => (warnings = texts));
    next = news.next;
    if (news.lines.length === 0) return;
    const isAtEnd = !place || place.scrollHeight - place.scrollTop - place.clientHeight < END;
    lines = [...lines, ...news.lines.map((line) => line.replace(ESCAPES, ''))].slice(-LINES_MAX);
    if (isAtEnd) requestAnimationFrame(() => place?.scrollTo(0, place.scrollHeight));
  });
  const text = $derived(route.query.get('name') ?? '');
  const shown = $derived(lines.filter((line) => line.toLowerCase().includes(text.toLowerCase())));

  function level(line: string): string | undefined {
    return /^\S+ +(ERROR|WARN) /.exec(line)?.[1]?.toLowerCase();
  }
</script>

<div class="tools"><NameFilter label={t('log.filter')} /></div>
<Failure error={log.error} />
<Warnings {warnings} />
<!-- svelte-ignore a11y_no_noninteractive_tabindex (a region that scrolls) -->
<pre
  bind:this={place}
  tabindex="0"
  aria-label={t('settings.log')}
  role="log">{#each shown as line, at (at)}<span class={level(line)}>{line}{'\n'}</span>{:else}{t(
      'filter.empty',
    )}{/each}</pre>

<style>
  pre {
    height: calc(100dvh - 16rem);
    min-height: 16rem;
    font-size: 0.78rem;
    line-height: 1.6;
    white-space: pre-wrap;
    overflow-wrap: anywhere;
  }
  .warn {
    color: var(--series-wait);
  }
  .error {
    color: var(--bad);
    font-weight: 600;
  }
</style>
