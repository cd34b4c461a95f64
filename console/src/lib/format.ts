// Numbers and times as text. An unknown one is a dash, never 0.

import { language, t } from './words.svelte';

export type Known = number | null | undefined;

const UNKNOWN = '–';

function format(value: Known, options: Intl.NumberFormatOptions): string {
  return value == null ? UNKNOWN : new Intl.NumberFormat(language(), options).format(value);
}

export function count(value: Known): string {
  return format(value, {});
}

/** With at most four digits, for axes and small places. */
export function short(value: Known): string {
  return format(value, { notation: 'compact', maximumSignificantDigits: 3 });
}

/** Messages per second. */
export function rate(value: Known): string {
  if (value == null) return UNKNOWN;
  const digits = Math.abs(value) < 10 && value % 1 !== 0 ? 1 : 0;
  return `${format(value, { maximumFractionDigits: digits })}/s`;
}

/** In powers of 1000. From 1 MB on, the digits are those of the command line. */
export function bytes(value: Known): string {
  if (value == null) return UNKNOWN;
  if (value < 1e3) return `${Math.round(value)} B`;
  if (value < 1e4) return `${(value / 1e3).toFixed(1)} KB`;
  if (value < 1e6) return `${Math.floor(value / 1e3)} KB`;
  if (value < 1e7) return `${(value / 1e6).toFixed(1)} MB`;
  if (value < 1e9) return `${Math.floor(value / 1e6)} MB`;
  if (value < 1e11) return `${(value / 1e9).toFixed(1)} GB`;
  return `${Math.floor(value / 1e9)} GB`;
}

const STEPS: [Intl.RelativeTimeFormatUnit, number][] = [
  ['day', 86_400_000],
  ['hour', 3_600_000],
  ['minute', 60_000],
  ['second', 1000],
];

/** `sign` is -1 for the past. */
function relative(distance: number, sign: 1 | -1): string {
  const [unit, length] = STEPS.find(([, length]) => distance >= length) ?? ['second', 1000];
  const words = new Intl.RelativeTimeFormat(language(), { numeric: 'auto' });
  // The catalogue has a space between a number and a Chinese word, too.
  return words.format(sign * Math.floor(distance / length), unit).replace(/(\d)(\p{Script=Han})/u, '$1 $2');
}

/** A time in milliseconds since 1970, seen from now. The server's clock may be ahead. */
export function ago(time: Known, now = Date.now()): string {
  return time == null ? UNKNOWN : relative(Math.max(now - time, 0), -1);
}

/** The same for the end of something, which may be over. */
export function until(time: number): string {
  const left = time - Date.now();
  return relative(Math.abs(left), left < 0 ? -1 : 1);
}

export function exactTime(time: Known): string {
  if (time == null) return UNKNOWN;
  return new Date(time).toLocaleString(language(), { dateStyle: 'medium', timeStyle: 'medium' });
}

/** A duration in milliseconds, in its largest units. */
export function duration(value: Known, units = 2): string {
  if (value == null) return UNKNOWN;
  const seconds = Math.floor(value / 1000);
  const parts: [number, string][] = [
    [Math.floor(seconds / 86_400), t('unit.day')],
    [Math.floor(seconds / 3600) % 24, t('unit.hour')],
    [Math.floor(seconds / 60) % 60, t('unit.minute')],
    [seconds % 60, t('unit.second')],
  ];
  const first = parts.findIndex(([number]) => number > 0);
  const largest = parts.slice(first, first + units).filter(([number]) => number > 0);
  const shown = first < 0 ? parts.slice(-1) : largest;
  return shown.map(([number, unit]) => `${number} ${unit}`).join(' ');
}

/** How long a message has waited. */
export const age = (seconds: Known): string => duration(seconds == null ? seconds : seconds * 1000);

/** A short time. */
export function milliseconds(value: Known): string {
  if (value == null) return UNKNOWN;
  return `${format(value, { maximumFractionDigits: value < 10 ? 1 : 0 })} ms`;
}

/** How far a clock is ahead, in milliseconds. */
export function offset(value: Known): string {
  if (value == null) return UNKNOWN;
  const size = Math.abs(value);
  return (value < 0 ? '−' : value > 0 ? '+' : '') + (size < 1000 ? milliseconds(size) : duration(size));
}

const MILLISECONDS = /ttl|expires|timeout|retry-(min|max)$/;
const BYTES = /bytes|_size$|frame_max/;

/** What the number of a setting means, if its name tells. Small numbers need no explanation. */
export function meaning(name: string, value: unknown): string | undefined {
  if (typeof value !== 'number') return undefined;
  if (MILLISECONDS.test(name) && value >= 1000) return duration(value);
  if (BYTES.test(name) && value >= 1000) return bytes(value);
  return undefined;
}
