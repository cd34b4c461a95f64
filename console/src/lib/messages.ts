// Stored messages: looking at them, and what can be done with them. Looking changes nothing.

import type {
  CountedMessages,
  DeadLetterReason as Reason,
  DeadLetterRow as DeadLetterCount,
  Explanation,
  FoundMessages as SearchResult,
  MessageRow,
  RocketmqFields,
  SentMessage,
  StayingMessages as Staying,
  TransferOutcome as Transferred,
} from './answers';
import { BODY_CUT, get, path, request, RequestError } from './api';
import { bytesOf, PREVIEW_BYTES_MAX } from './body';
import { exactTime } from './format';
import type { Arguments } from './objects';
import { t } from './words.svelte';

export type { DeadLetterCount, Explanation, Reason, Staying, Transferred };

/** Only a message that passes has no id. */
export type StoredMessage = MessageRow & { id: string };

/** Messages that match all given fields. */
export interface Selection {
  id?: string | undefined;
  /** The id of the last message of the page before. */
  after?: string | undefined;
  key?: string | undefined;
  selector?: string | undefined;
  text?: string | undefined;
  reason?: Reason | undefined;
  dead_lettered_in?: string | undefined;
  since_ms?: number | undefined;
  until_ms?: number | undefined;
  /** The ids of rows. */
  rows?: string[];
  /** From a count. It leaves out the messages that have arrived since. */
  as_of?: string;
}

/** A queue with messages, and which of them are meant. */
export interface Source {
  vhost: string;
  queue: string;
  selection: Selection;
}

/** What the user wants to do with messages. A purge is the deletion of all. */
export interface TransferOrder extends Source {
  verb: 'move' | 'retry' | 'delete' | 'purge';
  /** The user must type it. */
  name?: string;
}

/** A message that was not sent yet. */
export interface Unsent {
  vhost: string;
  /** An exchange or a topic. */
  destination: string;
  key: string;
  headers: Arguments;
  user?: string;
  expected?: string;
  /** Of a JMS consumer. */
  selector?: string;
}

const of = (prefix: string, { vhost, queue }: Source) => `/troika/${prefix}${path(vhost, queue)}`;

export function query(selection: Selection, more: Record<string, string | number | undefined> = {}): string {
  const given = Object.entries({ ...selection, ...more }).filter(([, value]) => value !== undefined);
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
}

export interface FoundMessages {
  messages: StoredMessage[];
  isComplete: boolean;
}

/** The part of a RocketMQ topic that is read. */
export interface TopicRange {
  partition: string | undefined;
  offset: string | undefined;
  isNewestFirst: boolean;
}

/** The oldest one of each queue, for the page that follows these. */
const oldestOfEach = (newestFirst: StoredMessage[]): string =>
  [...new Map(newestFirst.map(({ id }) => [id.split('.')[0], id])).values()].join();

/** The messages of a queue or a topic that follow those shown. */
export async function peekMessages(
  source: Source,
  limit: number,
  range?: TopicRange,
  shown: StoredMessage[] = [],
): Promise<FoundMessages> {
  const place = range?.isNewestFirst
    ? { newest_first: 'true', before: oldestOfEach(shown) || undefined }
    : { after: shown.at(-1)?.id };
  const part = { partition: range?.partition, offset: range?.offset };
  const wanted = query(source.selection, { ...place, ...part, limit, body_bytes: PREVIEW_BYTES_MAX });
  const messages = await get<StoredMessage[]>(`${of('messages', source)}?${wanted}`);
  return { messages: [...shown, ...messages], isComplete: messages.length < limit };
}

type ScheduledMessages = Omit<SearchResult, 'messages'> & { messages: StoredMessage[] };

/** The messages that are due first. `examined` is the number of all. */
export function listScheduled(
  wanted: { limit: number; vhost: string | undefined; to: string | undefined; body_bytes?: number },
  signal: AbortSignal,
): Promise<ScheduledMessages> {
  return get(`/troika/scheduled?${query({}, { body_bytes: PREVIEW_BYTES_MAX, ...wanted })}`, signal);
}

export const cancelScheduled = ({ id, vhost }: StoredMessage): Promise<unknown> =>
  request('POST', '/troika/scheduled/cancel', { id, vhost });

/** All bytes of a body that a list has cut. `url` is for a message that has an address of its own. */
export async function wholeBody(
  message: StoredMessage,
  vhost: string,
  queue = '',
  url?: string,
): Promise<Uint8Array> {
  const { id, payload_bytes: body_bytes } = message;
  const one = (selection: Selection) => query(selection, { limit: 1, body_bytes });
  const find = async (): Promise<MessageRow | undefined> => {
    if (url) return get(`${url}?body_bytes=${body_bytes}`);
    if (message.state === 'delayed')
      return (await get<SearchResult>(`/troika/scheduled?${one({ id })}`)).messages[0];
    const place = path(vhost, queue);
    if (message.settlement)
      return (await get<SearchResult>(`/troika/history${place}/messages?${one({ id })}`)).messages[0];
    return (await get<MessageRow[]>(`/troika/messages${place}?${one({ rows: [id] })}`))[0];
  };
  const found = await find();
  if (!found) throw new RequestError(404, 'not_found', '');
  const body = bytesOf(found.payload, found.payload_encoding);
  if (body.length < found.payload_bytes) throw new RequestError(413, BODY_CUT, '');
  return body;
}

/** The server makes the copy, so that every type stays. */
export const sendAgain = (vhost: string, queue: string, id: string): Promise<SentMessage> =>
  request('POST', `/troika/messages${path(vhost, queue, 'resend', id)}`);

export const countMessages = (source: Source): Promise<CountedMessages> =>
  request('POST', `${of('messages', source)}/count`, { selection: source.selection });

/** Searches everything. */
export async function findMessages(selection: Selection, limit: number): Promise<FoundMessages> {
  const wanted = query(selection, { limit, body_bytes: PREVIEW_BYTES_MAX });
  const found = await get<SearchResult & { messages: StoredMessage[] }>(`/troika/messages?${wanted}`);
  return { messages: found.messages, isComplete: found.complete };
}

export const countDeadLetters = (signal: AbortSignal): Promise<DeadLetterCount[]> =>
  get('/troika/dead-letters', signal);

/** If some messages stay, the status is that of an error, and the body says the same as otherwise. */
async function transfer(url: string, body: unknown): Promise<Transferred> {
  try {
    return await request('POST', url, body);
  } catch (error) {
    if (error instanceof RequestError && error.code === 'incomplete') return error.body as Transferred;
    throw error;
  }
}

/** To the end of another queue. */
export const moveMessages = (source: Source, to: string, limit: number): Promise<Transferred> =>
  transfer(`${of('messages', source)}/move`, { to, limit, selection: source.selection });

/** RocketMQ keeps the dead letters of a group in a topic. */
export const isDeadLetterTopic = (name: string): boolean => name.startsWith('%DLQ%');

/** Selects this message alone, if it is a dead letter. `queue` is for a message that names no place. */
export function asDeadLetter(message: StoredMessage, vhost: string, queue?: string): Source | undefined {
  const place = message.queue ?? message.topic ?? queue;
  if (place === undefined || message.state === 'delayed') return undefined;
  const origin = message.dead_lettered[0]?.queue ?? place;
  // One that is back in the queue where it failed is an ordinary message again.
  const isDead = origin !== place || message.state === 'waiting_dead_letter' || isDeadLetterTopic(place);
  if (!isDead) return undefined;
  return { vhost: message.vhost ?? vhost, queue: place, selection: { rows: [message.id] } };
}

/** To the queues in which they were dead-lettered. */
export const retryMessages = (source: Source, limit: number): Promise<Transferred> =>
  transfer(`${of('dead-letters', source)}/retry`, { limit, selection: source.selection });

export const deleteMessages = (source: Source, limit: number): Promise<Transferred> =>
  request('POST', `${of('messages', source)}/delete`, { limit, selection: source.selection });

export const explain = ({ vhost, ...message }: Unsent): Promise<Explanation> =>
  request('POST', `/troika/explain${path(vhost)}`, message);

/** The queue or topic to which a message was sent, as JMS writes it. Other exchanges have no such name. */
export function jmsDestination({ exchange, routing_key }: StoredMessage): string | undefined {
  if (exchange === '') return `queue://${routing_key}`;
  return exchange === 'amq.topic' ? `topic://${routing_key}` : undefined;
}

/** The fields that a message has, by their labels. */
export function rocketmqValues(fields: RocketmqFields): Record<string, string> {
  const all = [
    [t('rocketmq.id'), fields.message_id],
    [t('rocketmq.tag'), fields.tag],
    [t('rocketmq.keys'), fields.keys.join(' ') || null],
    [t('partition'), fields.queue_id],
    [t('rocketmq.offset'), fields.queue_offset],
    [t('rocketmq.group'), fields.message_group],
    [t('rocketmq.born'), fields.born_ms && exactTime(fields.born_ms)],
    [t('rocketmq.retries'), fields.reconsume_times || null],
  ];
  return Object.fromEntries(all.flatMap(([label, value]) => (value == null ? [] : [[label, String(value)]])));
}
