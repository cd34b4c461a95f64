// Samples of the server as lines of a chart.

import type { RateDetails as Sampled } from './answers';
import type { MessageStats, QueueTotals } from './objects';

export interface Line {
  label: string;
  colour: 'in' | 'out' | 'ack' | 'wait';
  values: (number | null)[];
  isFilled?: boolean;
}

/** What the charts of the API need: the last `seconds`, in steps of `step`. */
export function range(seconds: number, step: number): string {
  const kinds = ['lengths', 'msg_rates'];
  const parameters = kinds.flatMap((kind) => [`${kind}_age=${seconds}`, `${kind}_incr=${step}`]);
  return parameters.join('&');
}

const oldestFirst = (sampled: Sampled | undefined) => (sampled?.samples ?? []).toReversed();

export function timesOf(sampled: Sampled | undefined): number[] {
  return oldestFirst(sampled).map(({ timestamp }) => timestamp / 1000);
}

/** Values as they were. */
export function levels(sampled: Sampled | undefined): number[] {
  return oldestFirst(sampled).map(({ sample }) => sample);
}

/** What was counted between two samples. */
interface Step {
  messages: number;
  seconds: number;
}

/** How many steps on each side can share the rounding of one. */
const NEIGHBOURS_MAX = 3;

/**
 * Messages are whole, so a steady 0.7 per second is 3 in one step and 4 in the next. A step is therefore joined
 * with its neighbours while all differ by at most one message. A pause or a greater change keeps its edges.
 */
function steadyRate(steps: (Step | null)[], at: number): number | null {
  const own = steps[at];
  if (!own) return null;
  if (own.messages === 0) return 0;
  let { messages, seconds } = own;
  let [least, most] = [messages, messages];
  for (const direction of [-1, 1]) {
    for (let distance = 1; distance <= NEIGHBOURS_MAX; distance++) {
      const step = steps[at + direction * distance];
      if (!step?.messages || step.messages < most - 1 || step.messages > least + 1) break;
      [least, most] = [Math.min(least, step.messages), Math.max(most, step.messages)];
      messages += step.messages;
      seconds += step.seconds;
    }
  }
  return messages / seconds;
}

/** What was counted between two samples, per second. The first one has no rate. */
export function rates(sampled: Sampled | undefined): (number | null)[] {
  const steps = oldestFirst(sampled).map(({ sample, timestamp }, at, all) => {
    const before = all[at - 1];
    if (!before || timestamp <= before.timestamp) return null;
    // A counter that is smaller began anew.
    return { messages: Math.max(sample - before.sample, 0), seconds: (timestamp - before.timestamp) / 1000 };
  });
  return steps.map((_, at) => steadyRate(steps, at));
}

/** The values at these times. All samples end now, but some begin earlier or later than others. */
export function aligned(times: number[], values: (number | null)[]): (number | null)[] {
  return times.map((_, at) => values[values.length - times.length + at] ?? null);
}

interface Measured extends QueueTotals {
  message_stats?: MessageStats | undefined;
}

const MEASURES = {
  ready: (queue: Measured) => queue.messages_ready,
  unacknowledged: (queue: Measured) => queue.messages_unacknowledged,
  in: (queue: Measured) => queue.message_stats?.publish_details?.rate,
  out: (queue: Measured) => queue.message_stats?.deliver_get_details?.rate,
  ack: (queue: Measured) => queue.message_stats?.ack_details?.rate,
};

type Measure = keyof typeof MEASURES;

/** One hour, if the page is open for so long. */
const WATCHED_MAX = 720;

/** What the page has seen of an object since it was opened. */
export class Watched {
  times: number[] = [];
  values: Record<Measure, (number | null)[]> = { ready: [], unacknowledged: [], in: [], out: [], ack: [] };

  /** A new history with the state of now. */
  with(seen: Measured): Watched {
    const next = new Watched();
    const add = <T>(list: T[], value: T) => [...list, value].slice(-WATCHED_MAX);
    next.times = add(this.times, Date.now() / 1000);
    for (const name of Object.keys(MEASURES) as Measure[]) {
      next.values[name] = add(this.values[name], MEASURES[name](seen) ?? null);
    }
    return next;
  }
}
