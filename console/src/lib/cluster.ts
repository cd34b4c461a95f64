// How the pages show the status of a cluster. The server says what it means.

import type { ClusterCondition, ClusterStatus, MemberRow } from './answers';

export type { ClusterStatus, MemberRow };

export type Severity = 'ok' | 'warning' | 'critical';

const CRITICAL: ClusterCondition[] = [
  'waiting',
  'removed',
  'no_majority',
  'awaits',
  'pair_waits',
  'confirms_nothing',
  'blocked',
];

export function severityOf(condition: ClusterCondition): Severity {
  if (condition === 'healthy' || condition === 'pair') return 'ok';
  return CRITICAL.includes(condition) ? 'critical' : 'warning';
}

export const DEFAULT_PORT = ':25672';

/** The name that RabbitMQ's API has for a member. The pages show only the member's own, as the server's log does. */
export function rabbitmqName(name: string): string {
  const [, label, host, port] = /^(?:(.*)@)?\[?(.*?)\]?(:\d+)$/.exec(name) ?? [];
  return `${label ?? (port === DEFAULT_PORT ? 'rabbit' : `rabbit-${port?.slice(1)}`)}@${host}`;
}

/** An IPv6 address keeps its brackets. */
export const hostOf = (name: string): string => name.replace(/^.*@|:\d+$/g, '');

/** The order does not change with the leader. A new member follows the one that it replaces. */
export const inOrder = (members: MemberRow[]): MemberRow[] =>
  [...members].sort((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }) || a.number - b.number);

/** The voters' site, and that of the learners if there are any. */
export function sitesOf(members: MemberRow[]): { site: 'all' | 'voters' | 'learners'; rows: MemberRow[] }[] {
  const learners = members.filter((member) => member.is_at_other_site);
  if (learners.length === 0) return [{ site: 'all', rows: members }];
  return [
    { site: 'voters', rows: members.filter((member) => !member.is_at_other_site) },
    { site: 'learners', rows: learners },
  ];
}

export const hasOtherDigest = (member: MemberRow): boolean => ['differs', 'disputed'].includes(member.digest);

export function severityOfMember(member: MemberRow): Severity {
  if (!member.is_connected) return 'critical';
  return member.outlook.needs_attention ? 'warning' : 'ok';
}

/** A node names its last leader until its election timeout has passed. */
export const leaderOf = (status: ClusterStatus): MemberRow | undefined =>
  status.members.find((member) => member.is_leader && member.is_connected);

/** Only a leader knows how far the others are, and their clients. */
export const isLeadersView = (status: ClusterStatus): boolean =>
  status.role === 'leader' || !!status.members_seen_by;

export type Role = 'leader' | 'follower' | 'voter' | 'witness' | 'learner' | 'newcomer';

export function roleOf(status: ClusterStatus, member: MemberRow): Role {
  if (member.kind !== 'data') return member.kind;
  if (!member.is_voter) return 'newcomer';
  if (!leaderOf(status) || !member.is_connected) return 'voter';
  return member.is_leader ? 'leader' : 'follower';
}
