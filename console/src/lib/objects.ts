// Objects of the API under the names that the pages use. Their fields are generated: see answers.ts.

import type {
  DestinationRow as Destination,
  RabbitConnection as Connection,
  RabbitMember as Member,
  RabbitNode as Node,
} from './answers';
import { printableName } from './printable';
import { t, translated } from './words.svelte';

export type { Connection, Destination, Member, Node };
export type {
  MessageStats,
  QueueTotals,
  RabbitBinding as Binding,
  RabbitChannel as Channel,
  RabbitConsumer as Consumer,
  RabbitExchange as Exchange,
  RabbitListener as Listener,
  RabbitOverview as Overview,
  RabbitPermission as Permission,
  RabbitPolicy as Policy,
  RabbitQueue as Queue,
  RabbitSession as Session,
  RabbitTopicPermission as TopicPermission,
  RabbitUser as UserRow,
  RabbitVhostTotals as Vhost,
} from './answers';

export type Kind = Destination['kind'];

export type Arguments = Record<string, unknown>;

/** A node that does not answer has no statistics. */
export const isOwn = (member: Member): member is Node => 'os_pid' in member;

/** What a person calls the client. */
export function clientName(connection: Connection): string {
  const { client_properties: properties, user_provided_name: given } = connection;
  const names = [given, properties.connection_name, connection.container_id, properties.product];
  const name = names.find((name) => typeof name === 'string' && name !== '');
  return (name as string | undefined) ?? connection.name;
}

/** RabbitMQ's API writes `MQTT 3-1-1`, `AMQP 1-0` and `stream`. Only AMQP 0-9-1 has dashes in its name. */
export function protocolName({ protocol }: Pick<Connection, 'protocol'>): string {
  if (protocol === 'stream') return 'Stream';
  return protocol.includes('AMQP 0-') ? protocol : protocol.replace(/(\d)-(?=\d)/g, '$1.');
}

/** The default exchange has a name in paths only. */
export function exchangeName(name: string): string {
  return name === '' ? 'amq.default' : name;
}

/** For a list without a column of virtual hosts, because several of them may have the same name. */
export function withVhost(name: string, vhost: string | null | undefined): string {
  return vhost && vhost !== '/' ? `${printableName(name)} (${printableName(vhost)})` : name;
}

/** Whose messages a queue keeps, if JMS clients did not name it themselves. */
export function subscriptionOf(queue: string): { client: string; name: string } | undefined {
  const [, client, name] = /^amq\.sub\.([^.]+)\.([^.]+)$/.exec(queue) ?? [];
  if (client === undefined || name === undefined) return undefined;
  return { client: decodeURIComponent(client), name: decodeURIComponent(name) };
}

export function kindOfQueue(name: string, type: string | undefined): Kind {
  if (type === 'stream') return 'stream';
  return /^amq\.(sub|con)\./.test(name) ? 'subscription' : 'queue';
}

/** What an object is, in words of one kind: a protocol never stands in place of a type. */
export function typeOf({ kind, type, protocol }: Pick<Destination, 'kind' | 'type' | 'protocol'>): string {
  if (kind === 'topic') return t(protocol === 'RocketMQ' ? 'kind.topic.rocketmq' : 'kind.topic.jms');
  if (kind === 'group') return t('kind.group.rocketmq');
  return type && (kind === 'queue' || kind === 'exchange')
    ? `${t(`kind.${kind}`)} · ${type}`
    : t(`kind.${kind}`);
}

/** The part of the address that shows an object. */
export const PAGES: Record<Kind, string> = {
  queue: 'queues',
  stream: 'queues',
  subscription: 'queues',
  exchange: 'exchanges',
  topic: 'topics',
  group: 'groups',
};

export function pageOf({ kind, vhost, name }: Pick<Destination, 'kind' | 'vhost' | 'name'>): string[] {
  return [PAGES[kind], vhost, kind === 'exchange' ? exchangeName(name) : name];
}

/** The type of one object in a file of definitions. The server names its list, with an English plural. */
export const categoryName = (category: string): string =>
  translated(category.replaceAll('_', ' ')).replace(/ies$/, 'y').replace(/s$/, '');
