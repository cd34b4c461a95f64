// Data that is loaded again and again, while the page is seen.

import { RequestError } from './api';
import { onNews } from './events';

export class Live<T> {
  /** The last answer, also while a new one is on its way. */
  data = $state.raw<T | undefined>();
  error = $state.raw<RequestError | undefined>();
  reload: () => Promise<void> = async () => {};
}

type Load<T> = (signal: AbortSignal) => Promise<T>;

/** `repeat` loads for the first time, and arranges the other times until the signal ends it. */
function loaded<T>(load: Load<T>, repeat: (run: () => Promise<void>, signal: AbortSignal) => void): Live<T> {
  const state = new Live<T>();
  $effect(() => {
    const ended = new AbortController();
    const { signal } = ended;
    let newest = 0;
    const run = async () => {
      const own = ++newest;
      const isCurrent = () => !signal.aborted && own === newest;
      try {
        const loaded = await load(signal);
        if (!isCurrent()) return;
        state.data = loaded;
        state.error = undefined;
      } catch (error) {
        if (!isCurrent()) return;
        if (!(error instanceof RequestError)) throw error;
        state.error = error;
      }
    };
    state.reload = run;
    repeat(run, signal);
    return () => ended.abort();
  });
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
  return loaded(load, async (run, signal) => {
    while (!signal.aborted) {
      if (!document.hidden) await run();
      await new Promise((resolve) => setTimeout(resolve, pauseMs));
    }
  });
}
