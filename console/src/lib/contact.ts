// Tells a server that takes long from one that is gone.
//
// While a request waits and nothing else arrives, the page asks for a small file. A request is given up only if that
// gets no answer either, so a long operation is not cut.

const TICK_MS = 1000;
/** The page has asked for the file for this many ticks. Ticks are counted, because a browser may delay timers. */
const UNANSWERED_MAX = 2;
const PROBE_MS_MAX = 10_000;

/** How long the server may be silent, and how long the request may take in all. */
export interface Patience {
  silenceMs: number;
  totalMs: number;
}

/** Behind a load balancer, one node can hang while others answer. So there is a total, too. */
export const OF_READS: Patience = { silenceMs: 8000, totalMs: 120_000 };
export const OF_CHANGES: Patience = { silenceMs: 20_000, totalMs: 1_800_000 };

let heardAt = Date.now();
let isProbing = false;

/** Something has arrived from the server. */
export function noteContact(): void {
  heardAt = Date.now();
}

/** A proxy answers in place of the server. */
export const isOfProxy = (status: number): boolean => status >= 502 && status <= 504;

async function probe(): Promise<void> {
  if (isProbing) return;
  isProbing = true;
  const signal = AbortSignal.timeout(PROBE_MS_MAX);
  const answer = await fetch('icon.svg', { cache: 'no-store', signal }).catch(() => undefined);
  if (answer && !isOfProxy(answer.status)) noteContact();
  isProbing = false;
}

/** Runs a request, and aborts its signal when the patience has ended. */
export async function within<T>(patience: Patience, work: (signal: AbortSignal) => Promise<T>): Promise<T> {
  const ended = new AbortController();
  let [known, unanswered, waitedMs] = [heardAt, 0, 0];
  const timer = setInterval(() => {
    waitedMs += TICK_MS;
    unanswered = heardAt === known ? unanswered + 1 : 0;
    known = heardAt;
    const isSilent = unanswered > UNANSWERED_MAX && Date.now() - heardAt >= patience.silenceMs;
    if (isSilent || waitedMs >= patience.totalMs) ended.abort();
    else if (unanswered > 0) void probe();
  }, TICK_MS);
  try {
    return await work(ended.signal);
  } finally {
    clearInterval(timer);
  }
}
