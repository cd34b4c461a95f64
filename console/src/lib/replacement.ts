// The replacement of a member: what the new node needs, and how far it is.
//
// The stage follows from the cluster's status alone, so it is the same after a reload and on every node.

import type { ClusterStatus, MemberRow, SettingRow } from './answers';
import { DEFAULT_PORT, hostOf, inOrder } from './cluster';

export interface Replacement {
  /** The name and the number of the old member. */
  old: string;
  number: number;
  /** The name of the new node. It may be the old one. */
  name: string;
}

export const STAGES = ['stop', 'start', 'copy', 'catch_up', 'forget', 'done'] as const;

export type Stage = (typeof STAGES)[number];

/** As the server writes it. `undefined` if the text is no name of a node. */
export function fullName(text: string): string | undefined {
  const form = /^((?:[\w-]+@)?(?:\w[\w.-]{0,252}|\[[0-9a-f:.]+\]))(?::([1-9]\d{0,4}))?$/;
  const [, host, port = '25672'] = form.exec(text.trim().toLowerCase()) ?? [];
  return host && Number(port) <= 65_535 ? `${host}:${port}` : undefined;
}

/** As an operator writes it in a file. */
const shortName = (name: string): string =>
  name.endsWith(DEFAULT_PORT) ? name.slice(0, -DEFAULT_PORT.length) : name;

export const oldMember = (status: ClusterStatus, plan: Replacement): MemberRow | undefined =>
  status.members.find(({ name, number }) => name === plan.old && number === plan.number);

export const newMember = (status: ClusterStatus, plan: Replacement): MemberRow | undefined =>
  status.members.find(({ name, number }) => name === plan.name && number > plan.number);

export function stageOf(status: ClusterStatus, plan: Replacement): Stage {
  const [old, added] = [oldMember(status, plan), newMember(status, plan)];
  if (added) {
    const isReady = added.is_connected && (added.is_voter || (added.kind === 'learner' && !added.lag_code));
    if (!isReady) return 'catch_up';
    if (!old) return 'done';
    // The leader removes a member of the same name itself.
    return plan.name === plan.old ? 'catch_up' : 'forget';
  }
  if (status.copies.some(({ to }) => to === plan.name)) return 'copy';
  return old?.is_connected && plan.name === plan.old ? 'stop' : 'start';
}

/** `cluster.nodes` after the replacement. */
export function nodesAfter(status: ClusterStatus, plan: Replacement): string[] {
  const names = inOrder(status.members).map(({ name }) => (name === plan.old ? plan.name : name));
  return [...new Set([...names, plan.name])].map(shortName);
}

/** Their values hold for one machine only. */
const OF_ONE_NODE = /^(cluster\.(nodes|advertise|role|listen)|broker\.advertised_host|listeners\.bind)$/;
const ALL_ADDRESSES = ['0.0.0.0', '::'];

/** The types of values that JSON and TOML write alike. */
const isPlain = (value: unknown): boolean =>
  Array.isArray(value) ? value.every(isPlain) : ['string', 'number', 'boolean'].includes(typeof value);

const toml = (value: unknown): string =>
  Array.isArray(value) ? `[${value.map(toml).join(', ')}]` : JSON.stringify(value);

/** The new node's `troika.toml`, from the `settings` of the node that answers. They contain no secret. */
export function configurationOf(status: ClusterStatus, plan: Replacement, settings: SettingRow[]): string {
  const chosen = settings.filter(({ source }) => source !== 'default' && source !== 'command');
  const values = new Map(chosen.map(({ key, value }) => [key, value]));
  const [ownHost, newHost] = [status.name, plan.name].map((name) => hostOf(name).replace(/^\[|\]$/g, ''));
  const listOf = (key: string) => [values.get(key) ?? []].flat().map(String);
  const moved = (host: string) => (host === ownHost ? newHost : host);
  const isGeneral = (host: string) => [...ALL_ADDRESSES, 'localhost', ownHost].includes(host);
  const bind = listOf('listeners.bind');
  const nodes = nodesAfter(status, plan);
  const kind = (oldMember(status, plan) ?? newMember(status, plan))?.kind ?? 'data';
  const own: [string, unknown][] = [
    // Another address of this machine says nothing about the new one.
    ['listeners.bind', bind.every(isGeneral) ? bind.map(moved) : '0.0.0.0'],
    ['broker.advertised_host', listOf('broker.advertised_host').map(moved)[0]],
    // Two founders are refused.
    ['cluster.nodes', nodes.length > 2 ? nodes : nodes.filter((name) => name !== shortName(plan.name))],
    ['cluster.advertise', shortName(plan.name)],
    ['cluster.listen', listOf('cluster.listen').includes(ownHost ?? '') ? newHost : undefined],
    ['cluster.role', kind === 'data' ? undefined : kind],
  ];
  const all = [...own, ...[...values].filter(([key]) => !OF_ONE_NODE.test(key))];
  const sections = new Map<string, string[]>([['', []]]);
  for (const [key, value] of all) {
    if (!isPlain(value) || (key === 'listeners.bind' && bind.length === 0)) continue;
    const at = key.lastIndexOf('.');
    const section = key.slice(0, Math.max(at, 0));
    const lines = sections.get(section) ?? [`[${section}]`];
    sections.set(section, [...lines, `${key.slice(at + 1)} = ${toml(value)}`]);
  }
  const blocks = [...sections.values()].filter((lines) => lines.length > 0);
  return `${blocks.map((lines) => lines.join('\n')).join('\n\n')}\n`;
}
