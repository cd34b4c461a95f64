// What the user may do, so that pages offer nothing that the server would refuse.

import type { RightsRow } from './answers';
import { get, path } from './api';
import { live } from './live.svelte';
import type { Permission, Vhost } from './objects';
import { session } from './session.svelte';
import { t, type Word } from './words.svelte';

type Right = 'configure' | 'write' | 'read';

/** The rights for one object. They are all false until the server has answered. */
export function rightsFor(
  vhost: string,
  kind: 'queue' | 'exchange' | 'topic' | 'group',
  name: string,
): (right: Right) => boolean {
  const url = `/troika/rights${path(vhost, name)}?kind=${kind}`;
  const row = live(async (signal) => (session.isAdministrator ? undefined : get<RightsRow>(url, signal)));
  return (right) => session.isAdministrator || row.data?.[right] === true;
}

/** The virtual hosts that the user may enter; with `right`, those in which it has that right for any name. */
export async function ownVhosts(signal: AbortSignal, right?: Right): Promise<Pick<Vhost, 'name'>[]> {
  const stored = session.isAdministrator ? [] : await get<Permission[]>('/troika/permissions', signal);
  // Another backend may have the permissions.
  if (stored.length === 0) return get('/vhosts?columns=name', signal);
  return stored
    .filter((one) => !right || !['', '^$'].includes(one[right]))
    .map(({ vhost }) => ({ name: vhost }));
}

/** Whether the user has a right for any name in a virtual host: for the rows of a list. */
export function rightIn(right: Right): (vhost: string) => boolean {
  const vhosts = live(async (signal) => (session.isAdministrator ? [] : ownVhosts(signal, right)));
  return (vhost) => session.isAdministrator || (vhosts.data ?? []).some(({ name }) => name === vhost);
}

/** Whether the user may move and retry messages in one of these virtual hosts. They pass the default exchange. */
export function movesIn(vhosts: () => string[]): (vhost: string) => boolean {
  const allowed = live(async (signal) => {
    const asked = session.isAdministrator ? [] : [...new Set(vhosts())];
    const url = (vhost: string) => `/troika/rights${path(vhost, 'amq.default')}?kind=exchange`;
    const rows = await Promise.all(asked.map((vhost) => get<RightsRow>(url(vhost), signal)));
    return asked.filter((_, at) => rows[at]?.write);
  });
  return (vhost) => session.isAdministrator || (allowed.data ?? []).includes(vhost);
}

/** The text for an empty list from which the server leaves out what the user may not see. */
export const noneOf = (word: Word): string => t(session.isAdministrator ? word : 'none.visible');
