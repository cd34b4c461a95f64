// What has happened to messages, and the words for it.

import type { FoundTimelines, TimelineGap, TimelinePlace, TimelineStepRow } from './answers';
import { get } from './api';
import { duration, exactTime, milliseconds } from './format';
import { to } from './route.svelte';
import { language, t, wordOr } from './words.svelte';

/** An id of any kind, or the `row` of a message in a queue or topic. */
export interface TimelineQuery {
  id?: string | undefined;
  vhost?: string | undefined;
  queue?: string | undefined;
  row?: string | undefined;
}

export function findTimelines(query: TimelineQuery): Promise<FoundTimelines> {
  const given = Object.entries(query).filter((pair): pair is [string, string] => !!pair[1]);
  return get<FoundTimelines>(`/troika/timelines?${new URLSearchParams(given)}`);
}

export const placeLink = (vhost: string, { is_topic, name }: TimelinePlace) =>
  to([is_topic ? 'topics' : 'queues', vhost, name]);

export function clockTime(time: number): string {
  const parts = { hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' } as const;
  return new Date(time).toLocaleTimeString(language(), { ...parts, fractionalSecondDigits: 3 });
}

export const took = (ms: number) => (ms < 10_000 ? milliseconds(ms) : duration(ms));

const BAD = ['unroutable', 'refused', 'dropped', 'rolled_back'];
const DOUBTFUL = [
  'rejected',
  'returned',
  'timed_out',
  'connection_lost',
  'expired',
  'removed',
  'dead_lettered',
  'dead_letter_waits',
  'retried',
  'passed',
  'awaits_room',
];

export function toneOf({ step }: TimelineStepRow): 'good' | 'warning' | 'bad' | 'plain' {
  if (step === 'acknowledged' || step === 'consumed') return 'good';
  if (BAD.includes(step)) return 'bad';
  return DOUBTFUL.includes(step) ? 'warning' : 'plain';
}

/** What a step says beside its places and its client. */
export function details(
  { exchange, routing_key: key, reason, until_ms, group, step }: TimelineStepRow,
  protocol: string | null,
): string[] {
  const texts = [];
  // The copy of a replay keeps the address of its original.
  if (exchange !== undefined && step !== 'replayed') {
    if (exchange === '') texts.push(t('timeline.to.queue', { key: key ?? '' }));
    else if (!key) texts.push(t('timeline.to', { exchange }));
    else texts.push(t(protocol === 'RocketMQ' ? 'timeline.to.tag' : 'timeline.to.key', { exchange, key }));
  }
  if (reason) texts.push(wordOr(`timeline.reason.${reason}`, reason));
  if (until_ms) texts.push(t('timeline.until', { time: exactTime(until_ms) }));
  if (group) texts.push(t('timeline.group', { group }));
  return texts;
}

export function gapText({ gap, at_ms, count, node }: TimelineGap): string {
  const values = { time: exactTime(at_ms), count: count ?? 0, node: node ?? '' };
  return t(gap === 'evicted' && at_ms ? 'timeline.gap.evicted_until' : `timeline.gap.${gap}`, values);
}
