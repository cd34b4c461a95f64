// Data that is loaded again and again, while the page is seen.

import { SvelteMap } from 'svelte/reactivity';

import { RequestError } from './api';
import { onNews, RETRY_MS } from './events';

/** Data is stale if no answer has come for this long after a new request. */
const OVERDUE_MS = 8000;

/** When each was loaded. */
const stale = new SvelteMap<object, number>();

/** When the oldest data on the page was loaded, if any is out of date. */
export const staleSince = (): number | undefined =>
  stale.size > 0 ? Math.min(...stale.values()) : undefined;

export class Live<T> {
  /** The last answer, also while a new one is on its way. */
  data = $state.raw<T | undefined>();
  error = $state.raw<RequestError | undefined>();
  reload: () => Promise<void> = async () => {};

  /** It has data, but the last request has failed, or is overdue. */
  get isStale(): boolean {
    return stale.has(this);
  }
}

type Load<T> = (signal: AbortSignal) => Promise<T>;

/** `repeat` loads for the first time, and arranges the other times until the signal ends it. */
function loaded<T>(load: Load<T>, repeat: (run: () => Promise<void>, signal: AbortSignal) => void): Live<T> {
  const state = new Live<T>();
  let loadedAt: number | undefined;
  $effect(() => {
    const ended = new AbortController();
    const { signal } = ended;
    let [asked, answered] = [0, 0];
    const run = async () => {
      const own = ++asked;
      // An answer that takes longer than the pause between two events counts, too.
      const isCurrent = () => !signal.aborted && own > answered;
      const markStale = () => isCurrent() && loadedAt !== undefined && stale.set(state, loadedAt);
      const overdue = setTimeout(markStale, OVERDUE_MS);
      try {
        const loaded = await load(signal);
        if (!isCurrent()) return;
        [state.data, state.error, loadedAt] = [loaded, undefined, Date.now()];
        stale.delete(state);
      } catch (error) {
        if (!isCurrent()) return;
        if (!(error instanceof RequestError)) throw error;
        state.error = error;
        markStale();
      } finally {
        clearTimeout(overdue);
        answered = Math.max(answered, own);
      }
    };
    state.reload = run;
    repeat(run, signal);
    return () => ended.abort();
  });
  $effect(() => () => void stale.delete(state));
  return state;
}

/**
 * Loads at once, whenever something changes that `load` reads before its first `await`, and with each
 * event of the server. Must be called while a component is initialized.
 */
export function live<T>(load: Load<T>): Live<T> {
  return loaded(load, (run, signal) => {
    run();
    signal.addEventListener('abort', onNews(run));
  });
}

/** The same with a pause after each answer, for what changes while no leader can send events. */
export function polled<T>(load: Load<T>, pauseMs: number): Live<T> {
  const state: Live<T> = loaded(load, async (run, signal) => {
    while (!signal.aborted) {
      await (document.hidden || run());
      await new Promise((resolve) =>
        setTimeout(resolve, state.error ? Math.min(pauseMs, RETRY_MS) : pauseMs),
      );
    }
  });
  return state;
}
