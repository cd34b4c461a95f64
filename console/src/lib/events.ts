// One stream tells the page when the server has something new. A hidden page has none.
//
// It is no `EventSource`, because that cannot say that the console asks for passwords itself.

import { openStream } from './api';
import { noteContact } from './contact';

export const RETRY_MS = 3000;
/** The server sends an event at least every six seconds. Without one, the listeners find out why. */
const QUIET_MS_MAX = 6500;
/** A page needs less to lead to another one. */
const LEAVING_MS = 50;

const listeners = new Set<() => void>();
let stream: AbortController | undefined;
/** The number of changes that news wait for, and whether there are any. */
let changes = 0;
let hasWaiting = false;
let quiet: ReturnType<typeof setTimeout> | undefined;

function expectNews(): void {
  clearTimeout(quiet);
  if (stream) quiet = setTimeout(tell, QUIET_MS_MAX);
}

function tell(): void {
  expectNews();
  if (changes > 0) {
    hasWaiting = true;
    return;
  }
  for (const listener of listeners) listener();
}

/** News wait until the change is done. Otherwise, the page of a deleted object would ask for it again. */
export async function holdNews(change: () => Promise<unknown>): Promise<void> {
  changes += 1;
  try {
    await change();
  } finally {
    setTimeout(() => {
      changes -= 1;
      if (!hasWaiting) return;
      hasWaiting = false;
      tell();
    }, LEAVING_MS);
  }
}

async function listen(signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    try {
      const reader = await openStream('/troika/events', signal);
      while (!(await reader.read()).done) {
        noteContact();
        tell();
      }
    } catch {
      // The listeners find out why, and show it.
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
    if (!signal.aborted) tell();
  }
}

/** Opens the stream if it is needed, and closes it if not. */
function update(): void {
  const isNeeded = listeners.size > 0 && !document.hidden;
  if (isNeeded && !stream) {
    stream = new AbortController();
    void listen(stream.signal);
    expectNews();
  } else if (!isNeeded && stream) {
    stream.abort();
    stream = undefined;
    clearTimeout(quiet);
  }
}

document.addEventListener('visibilitychange', () => {
  update();
  if (!document.hidden) tell();
});

/** Returns how to end it. */
export function onNews(listener: () => void): () => void {
  listeners.add(listener);
  update();
  return () => {
    listeners.delete(listener);
    // Another page is about to listen.
    setTimeout(update);
  };
}
