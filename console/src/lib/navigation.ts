// The pages that have a place in the menu.

import type { IconName } from '../parts/Icon.svelte';
import { session } from './session.svelte';
import type { Word } from './words.svelte';

interface Place {
  word: Word;
  icon: IconName;
  path: string[];
  /** First parts of addresses that belong to this place. */
  holds: readonly string[];
  /** It is the first of those with a common purpose. */
  isFirst?: boolean;
}

const NAVIGATION: readonly Place[] = [
  { word: 'page.overview', icon: 'overview', path: [], holds: [] },
  { word: 'page.topology', icon: 'topology', path: ['topology'], holds: ['topology'] },
  {
    word: 'page.destinations',
    icon: 'queue',
    path: ['queues'],
    holds: ['queues', 'exchanges', 'topics', 'groups'],
  },
  { word: 'page.messages', icon: 'message', path: ['messages'], holds: ['messages', 'tail'] },
  { word: 'page.dead_letters', icon: 'dead-letter', path: ['dead-letters'], holds: ['dead-letters'] },
  { word: 'page.connections', icon: 'connection', path: ['connections'], holds: ['connections', 'channels'] },
  { word: 'page.mqtt', icon: 'subscription', path: ['mqtt'], holds: ['mqtt'] },
  { word: 'page.access', icon: 'access', path: ['users'], holds: ['users', 'vhosts'], isFirst: true },
  { word: 'page.policies', icon: 'policy', path: ['policies'], holds: ['policies'] },
  { word: 'page.bridges', icon: 'bridge', path: ['bridges'], holds: ['bridges'] },
  { word: 'page.cluster', icon: 'cluster', path: ['cluster'], holds: ['cluster'] },
  { word: 'disk', icon: 'disk', path: ['disk'], holds: ['disk'] },
  { word: 'memory', icon: 'memory', path: ['memory'], holds: ['memory'] },
  { word: 'page.settings', icon: 'settings', path: ['settings'], holds: ['settings'] },
  { word: 'page.start', icon: 'code', path: ['start'], holds: ['start'], isFirst: true },
];

/** Whether the user's tags admit it to the page at this address. */
export function mayOpen([first = '', ...rest]: string[]): boolean {
  if (['cluster', 'disk', 'memory'].includes(first)) return session.isMonitoring;
  if (first === 'bridges') return session.isPolicymaker;
  return session.isAdministrator || rest.length === 0 || !['users', 'vhosts'].includes(first);
}

export const places = (): Place[] => NAVIGATION.filter(({ path }) => mayOpen(path));
