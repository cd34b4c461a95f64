<!-- Lines over time. The legend has the last values, or those under the pointer, as text. -->
<script lang="ts">
  import { untrack } from 'svelte';
  import uPlot from 'uplot';
  import 'uplot/dist/uPlot.min.css';

  import { liveElections } from '../lib/elections';
  import { exactTime, type Known, short } from '../lib/format';
  import type { Line } from '../lib/history';
  import { isDark } from '../lib/theme.svelte';
  import { t } from '../lib/words.svelte';

  interface Props {
    title: string;
    /** Seconds since 1970, oldest first. */
    times: number[];
    lines: Line[];
    format: (value: Known) => string;
  }
  const { title, times, lines, format }: Props = $props();
  const HEIGHT = 180;
  /** Seconds between two labels. */
  const TIME_STEPS = [5, 10, 30, 60, 120, 300, 600, 1800, 3600, 7200, 14_400, 21_600];
  /** A chart that has just begun is not stretched. */
  const SECONDS_MIN = 60;

  let place = $state<HTMLElement>();
  let legend = $state<HTMLElement>();
  let plot: uPlot | undefined;
  let pointed = $state<number | null>(null);
  const shown = $derived(pointed ?? times.length - 1);
  /** One sample alone would be shown as a whole day. */
  const data = $derived<uPlot.AlignedData>(
    times.length === 1
      ? [[times[0]! - SECONDS_MIN, times[0]!], ...lines.map(({ values }) => [null, values[0]!])]
      : [times, ...lines.map(({ values }) => values)],
  );
  /** The chart is drawn anew only if another one is wanted. */
  const names = $derived(lines.map((line) => line.label).join('\n'));

  const elections = liveElections();
  const marks = $derived((elections.data ?? []).filter(({ time }) => time > (times[0] ?? Infinity)));

  function drawMarks({ ctx, bbox, scales }: uPlot, colour: string) {
    const { min = 0, max = 0 } = scales.x ?? {};
    ctx.save();
    ctx.strokeStyle = colour;
    ctx.lineWidth = uPlot.pxRatio;
    ctx.setLineDash([4 * uPlot.pxRatio, 3 * uPlot.pxRatio]);
    ctx.beginPath();
    for (const { time } of marks) {
      // The last sample may be older than the election.
      const x = Math.round(bbox.left + bbox.width * Math.min((time - min) / (max - min), 1)) + 0.5;
      ctx.moveTo(x, bbox.top);
      ctx.lineTo(x, bbox.top + bbox.height);
    }
    ctx.stroke();
    ctx.restore();
  }

  /** The canvas knows no variables of the style sheet. */
  function colours(): { lines: string[]; text: string; grid: string } {
    const swatches = [...(legend?.querySelectorAll('.swatch') ?? [])];
    const styles = getComputedStyle(place!);
    return {
      lines: swatches.map((swatch) => getComputedStyle(swatch).color),
      text: styles.color,
      grid: styles.outlineColor,
    };
  }

  function options(width: number): uPlot.Options {
    const colour = colours();
    const axis = {
      stroke: colour.text,
      grid: { stroke: colour.grid, width: 1 },
      ticks: { show: false },
      font: '11px system-ui, sans-serif',
    };
    return {
      width,
      height: HEIGHT,
      legend: { show: false },
      cursor: { y: false, points: { size: 6 }, drag: { x: false, y: false } },
      scales: {
        x: { range: (_, min, max) => [Math.min(min, max - SECONDS_MIN), max] },
        y: { range: (_, _min, max) => [0, Math.max(max, 1) * 1.1] },
      },
      axes: [
        {
          ...axis,
          grid: { show: false },
          size: 26,
          space: 60,
          incrs: TIME_STEPS,
          values: (_, at) => clocks(at),
        },
        { ...axis, size: 44, space: 40, values: (_, values) => values.map(short) },
      ],
      series: [
        {},
        ...colour.lines.map((stroke, at) => ({
          stroke,
          width: 1.75,
          ...(lines[at]?.isFilled && { fill: transparent(stroke) }),
          points: { show: false },
        })),
      ],
      hooks: {
        setCursor: [(self) => (pointed = self.cursor.idx ?? null)],
        draw: [(self) => drawMarks(self, colour.text)],
      },
    };
  }

  /** The colours of computed styles are `rgb(…)`. */
  function transparent(colour: string): string {
    return colour.replace(/^rgb\((.*)\)$/, 'rgba($1, 0.14)');
  }

  /** With seconds if the minutes of all labels are the same. */
  function clocks(at: number[]): string[] {
    const isShort = (at.at(-1) ?? 0) - (at[0] ?? 0) < 240;
    const timeStyle = isShort ? 'medium' : 'short';
    return at.map((seconds) => new Date(seconds * 1000).toLocaleTimeString('en-GB', { timeStyle }));
  }

  $effect(() => {
    void isDark();
    void names;
    const created = untrack(() => new uPlot(options(place!.clientWidth), [[]], place!));
    plot = created;
    const resized = new ResizeObserver(() => {
      created.setSize({ width: place!.clientWidth, height: HEIGHT });
    });
    resized.observe(place!);
    return () => {
      resized.disconnect();
      created.destroy();
    };
  });

  $effect(() => {
    void isDark();
    void names;
    void marks;
    plot?.setData(data);
  });
</script>

<figure class="panel">
  <figcaption>
    <h2>{title}</h2>
    <span class={['time', { unseen: pointed === null }]}>{exactTime((times[shown] ?? 0) * 1000)}</span>
    <ul bind:this={legend}>
      {#each lines as line (line.label)}
        <li>
          <span class="swatch" data-series={line.colour}></span>{line.label}
          <strong>{format(line.values[shown])}</strong>
        </li>
      {/each}
      {#if marks.length > 0}
        {const each = $derived(
          marks.map(({ time, leader }) => t('chart.elected', { time: exactTime(time * 1000), leader })),
        )}
        <li title={each.join('\n')}><span class="mark"></span>{t('chart.election')}</li>
      {/if}
    </ul>
  </figcaption>
  <div class="plot" bind:this={place} aria-hidden="true"></div>
</figure>

<style>
  figure {
    /* Charts side by side are level, also if one legend has more lines. */
    display: flex;
    flex-direction: column;
    justify-content: space-between;
    margin: 0;
    min-width: 0;
    padding-bottom: 0.4rem;
  }
  figcaption {
    display: flex;
    flex-wrap: wrap;
    align-items: baseline;
    gap: 0.15rem 1rem;
    margin-bottom: 0.4rem;
  }
  h2 {
    margin: 0;
    font-size: 0.925rem;
  }
  ul {
    display: flex;
    flex: 1 0 100%;
    flex-wrap: wrap;
    gap: 0.1rem 1rem;
    margin: 0;
    padding: 0;
    list-style: none;
    color: var(--ink-2);
  }
  li strong {
    display: inline-block;
    min-width: 3.5em;
    color: var(--ink);
    font-variant-numeric: tabular-nums;
  }
  .swatch {
    display: inline-block;
    width: 0.75rem;
    height: 0.2rem;
    margin: 0 0.4rem 0.25em 0;
    border-radius: 1px;
    background: currentColor;
  }
  .mark {
    display: inline-block;
    height: 0.9em;
    margin-right: 0.4rem;
    border-left: 1px dashed;
    vertical-align: -0.1em;
  }
  [data-series='in'] {
    color: var(--series-in);
  }
  [data-series='out'] {
    color: var(--series-out);
  }
  [data-series='ack'] {
    color: var(--series-ack);
  }
  [data-series='wait'] {
    color: var(--series-wait);
  }
  .time {
    margin-left: auto;
    color: var(--ink-2);
  }
  .unseen {
    visibility: hidden;
  }
  @media (max-width: 56rem) {
    .unseen {
      display: none;
    }
  }
  .plot {
    height: 180px;
    /* The outline is never drawn: it has the colour of the grid. */
    outline: 0 solid var(--line);
    color: var(--ink-2);
  }
</style>
