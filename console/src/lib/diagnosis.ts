// What the server finds wrong with itself. It judges, as for the command `troika`.

import type { Diagnosis, DiskOwner, Finding } from './answers';
import { get } from './api';
import { faultText } from './bridges';
import { bytes } from './format';
import { exchangeName, type Kind, kindOfQueue, withVhost } from './objects';
import { to } from './route.svelte';
import { t, translated, type Word } from './words.svelte';

export type { Diagnosis, Finding };

const OF_CLUSTER = ['no_leader', 'cluster_at_risk', 'member_absent', 'member_lags', 'member_alarm'] as const;
const OF_DISK = ['disk_alarm', 'disk_nearly_full', 'publishers_slowed', 'vhost_full'] as const;

/** Those for which the catalogues have words. */
const PROBLEMS = [
  'memory_alarm',
  ...OF_DISK,
  'suspended',
  'port_taken',
  'nothing_acknowledged',
  'never_acknowledged',
  'slow_consumers',
  'no_consumer',
  'no_selector_matches',
  'full_drops',
  'full_refuses',
  'dead_letters',
  'dead_letters_lost',
  'dead_letters_wait',
  'no_dead_letter_target',
  'no_dead_letter_binding',
  'unroutable_dropped',
  'redelivery_loop',
  'dead_letter_loop',
  'group_without_members',
  'group_falls_behind',
  'login_backend_down',
  'login_backend_slow',
  'certificate_broken',
  'certificate_expires',
  'bridge_fails',
  'damage_reported',
  'unread_removed',
  'held',
  'paused',
  'delivery_rate_reached',
  ...OF_CLUSTER,
] as const;

export type Problem = (typeof PROBLEMS)[number];

/** Damage that has cost no messages is known only by its text. */
export const problemOf = ({ code, messages }: Finding): Problem | undefined =>
  code === 'damage_reported' && !messages ? undefined : PROBLEMS.find((one) => one === code);

const isOfCluster = (code: Finding['code']): boolean => OF_CLUSTER.some((one) => one === code);

export const isOfDisk = ({ code }: Pick<Finding, 'code'>): boolean => OF_DISK.some((one) => one === code);

export const diagnose = (signal: AbortSignal): Promise<Diagnosis> => get('/troika/diagnosis', signal);

/** What the words of a problem contain. */
export const valuesOf = (finding: Finding): Record<string, string | number> => ({
  count: finding.messages ?? finding.queues ?? 0,
  used: size(finding.used_bytes),
  free: size(finding.free_bytes),
  limit: size(finding.limit_bytes),
  path: finding.path ?? '',
  reason: finding.code === 'bridge_fails' ? faultText(finding) : translated(finding.reason ?? ''),
  selectors: finding.selectors?.join('; ') ?? '',
  target: finding.target ?? '',
  text: translated(finding.text),
  times: finding.times ?? 0,
  vhost: finding.vhost ?? '',
});

/** What a finding tells about its messages, if the user may read them. */
export function contentsOf({ routing_key, message_id, body }: Finding): [Word, string][] {
  const all: [Word, string | undefined][] = [
    ['finding.routing_key', routing_key],
    ['finding.message_id', message_id],
    ['finding.body', body],
  ];
  return all.filter((one): one is [Word, string] => one[1] !== undefined);
}

const size = (value: number | null | undefined) => (value == null ? '–' : bytes(value));

/** The object that a finding is about. */
export function subjectOf({
  code,
  vhost,
  queue,
  exchange,
  group,
  target,
  bridge_kind: bridge,
}: Finding): { kind: Kind | 'bridge' | 'cluster' | 'disk'; name: string; href: string } | undefined {
  if (isOfCluster(code)) return { kind: 'cluster', name: t('page.cluster'), href: to(['cluster']) };
  if (isOfDisk({ code })) return { kind: 'disk', name: t('disk'), href: to(['disk']) };
  if ((code === 'damage_reported' || code === 'unread_removed') && target)
    return {
      kind: 'disk',
      name: withVhost(target, vhost),
      href: to(['disk']),
    };
  if (vhost && bridge && target)
    return { kind: 'bridge', name: withVhost(target, vhost), href: to(['bridges', vhost, bridge, target]) };
  if (vhost && queue) {
    const href = code === 'dead_letters' ? to(['dead-letters']) : to(['queues', vhost, queue]);
    return { kind: kindOfQueue(queue, undefined), name: withVhost(queue, vhost), href };
  }
  if (vhost && exchange !== undefined) {
    const name = exchangeName(exchange);
    return { kind: 'exchange', name: withVhost(name, vhost), href: to(['exchanges', vhost, name]) };
  }
  if (vhost && group)
    return { kind: 'group', name: withVhost(group, vhost), href: to(['groups', vhost, group]) };
  return undefined;
}

/** The address of the page with the messages of an owner, if there is one. */
export function pageOfOwner({ kind, vhost, name }: DiskOwner): string | undefined {
  if (vhost && name) return to([kind === 'topic' ? 'topics' : 'queues', vhost, name]);
  if (kind === 'scheduled') return to(['messages'], { view: 'scheduled' });
  return kind === 'retained' ? to(['mqtt'], { view: 'retained' }) : undefined;
}
