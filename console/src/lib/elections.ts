// When the cluster has changed its leader, for the marks in charts.

import type { LeaderChangeRow } from './answers';
import { loadCluster } from './cluster-requests';
import { type Live, live } from './live.svelte';
import { session } from './session.svelte';

export interface Election {
  /** In seconds since 1970. */
  time: number;
  leader: string;
}

/** The charts of a page share one request. */
let asking: Promise<Election[]> | undefined;
let isSingleNode = false;

async function ask(): Promise<Election[]> {
  const view = await loadCluster();
  isSingleNode = view === null;
  if (!view) return [];
  // The list is the leader's. If it begins with another one, that is whom the leader found when it started.
  const isElection = ({ leader }: LeaderChangeRow, at: number) => at > 0 || leader === view.status.leader;
  const changes = view.status.leader_changes.filter(isElection);
  return changes.flatMap(({ leader, seconds_ago: ago }) =>
    leader ? [{ time: view.time / 1000 - ago, leader }] : [],
  );
}

/** The oldest first. Must be called while a component is initialized. */
export const liveElections = (): Live<Election[]> =>
  live(async () => {
    if (isSingleNode || !session.isMonitoring) return [];
    return (asking ??= ask().finally(() => (asking = undefined)));
  });
