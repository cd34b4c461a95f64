// Asks a cluster for its status, and for changes.

import type { ClusterStatus, TakeOverAnswer } from './answers';
import { get, request, RequestError } from './api';

/** With the time at which it was loaded. `null` on a single node. */
export async function loadCluster(
  signal?: AbortSignal,
): Promise<{ status: ClusterStatus; time: number } | null> {
  const status = await get<ClusterStatus | undefined>('/troika/cluster', signal);
  return status ? { status, time: Date.now() } : null;
}

async function command<T>(cluster: object): Promise<T> {
  const answer = await request<object>('POST', '/troika/control', { cluster });
  // A refusal has the status 200, too.
  const [kind, result] = Object.entries(answer)[0] ?? ['', ''];
  if (kind === 'not-found') throw new RequestError(200, kind, (result as { text: string }).text);
  if (kind !== 'done') throw new RequestError(200, kind, String(result));
  return result as T;
}

/** Returns when the change is done. */
export async function changeMember(action: 'lead' | 'forget', member: string): Promise<void> {
  await command({ action, member });
}

/** Returns before the node leads. Its sessions then end. */
export const takeOver = (options: { dry_run: boolean }): Promise<TakeOverAnswer> =>
  command({ action: 'take-over', ...options });
