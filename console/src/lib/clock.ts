// The time, for texts that must not stand still.

import { createSubscriber } from 'svelte/reactivity';

const TICK_MS = 1000;

const subscribe = createSubscriber((update) => {
  const timer = setInterval(() => document.hidden || update(), TICK_MS);
  return () => clearInterval(timer);
});

/** Whatever shows it is shown anew every second. */
export function now(): number {
  subscribe();
  return Date.now();
}
