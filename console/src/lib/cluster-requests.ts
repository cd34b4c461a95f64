// Asks a cluster for its status, and for changes.

import type { ClusterStatus } from './answers';
import { get, request, RequestError } from './api';

/** With the time at which it was loaded. `null` on a single node. */
export async function loadCluster(
  signal: AbortSignal,
): Promise<{ status: ClusterStatus; time: number } | null> {
  const status = await get<ClusterStatus | undefined>('/troika/cluster', signal);
  return status ? { status, time: Date.now() } : null;
}

/** Returns when the change is done. */
export async function changeMember(action: 'lead' | 'forget', member: string): Promise<void> {
  const answer = await request<object>('POST', '/troika/control', { cluster: { action, member } });
  // A refusal has the status 200, too.
  const [kind, reason] = Object.entries(answer)[0] ?? ['', ''];
  if (kind !== 'done') throw new RequestError(200, kind, String(reason));
}
