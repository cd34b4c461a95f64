// Stored messages: looking at them, and what can be done with them. Looking changes nothing.

import { get, path, request, RequestError } from './api';
import { PREVIEW_BYTES_MAX } from './body';
import type { Coded } from './codes';
import type { Arguments } from './objects';

export type Reason = 'rejected' | 'expired' | 'maxlen' | 'delivery_limit';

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
}

export interface DeadLettering {
  queue: string;
  reason: Reason;
  cause?: string | null;
  count: number;
  first_ms: number;
  exchange: string;
}

export interface StoredMessage {
  id: string;
  protocol: string | null;
  received_ms: number;
  exchange: string;
  routing_key: string;
  redelivered: boolean;
  /** The last one first. */
  dead_lettered: DeadLettering[];
  properties: { headers?: Arguments } & Arguments;
  payload: string;
  payload_encoding: 'string' | 'base64';
  payload_bytes: number;
  /** These are only in the results of a search. */
  vhost?: string;
  queue?: string;
  topic?: string;
  state?: 'ready' | 'delivered' | 'returning' | 'waiting_dead_letter' | 'settled' | 'delayed';
  /** It is in no queue until then. */
  delayed_until_ms?: number;
  /** Of the consumer that has the message. */
  connection_name?: string;
  client?: string;
}

export interface DeadLetterCount {
  vhost: string;
  queue: string;
  kind: 'queue' | 'topic';
  dead_lettered_in: string;
  reason: Reason;
  messages: number;
  has_more: boolean;
  newest_ms: number | null;
}

/** A queue with messages, and which of them are meant. */
export interface Source {
  vhost: string;
  queue: string;
  selection: Selection;
}

/** Why messages stay where they are, such as a full queue. */
export interface Staying extends Coded {
  queue: string | null;
  /** As far as they were counted. */
  messages: number | null;
}

/** A queue that has moved messages, and that the server deletes by itself. */
export interface TemporaryTarget {
  queue: string;
  messages: number;
}

export interface Transferred {
  messages: number;
  skipped?: number;
  staying?: Staying[];
  temporary_targets?: TemporaryTarget[];
  until_ms: number;
  /** The id of the last message that was examined. */
  after: string | null;
  missing_queues?: string[];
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

export type Mismatch = 'other_key' | 'headers' | 'not_chosen' | 'not_reached';

interface ExplainedBinding {
  source: string;
  target: string;
  key: string;
  reason: Mismatch;
}

export interface Explanation {
  refused: Coded[];
  exchanges: {
    name: string;
    type: string;
    hold_ms: number | null;
    is_duplicate: boolean;
    bindings: number;
    matching_count: number;
    others: ExplainedBinding[];
    alternate: string | null;
  }[];
  queues: { name: string; notes: Coded[] }[];
  queue_count: number;
  topics: { name: string; groups: { name: string; expression: string; receives: boolean }[] }[];
  selector_matches: boolean | null;
  expected: { queue: string; is_reached: boolean; bindings: ExplainedBinding[] } | null;
}

const of = (prefix: string, { vhost, queue }: Source) => `/troika/${prefix}${path(vhost, queue)}`;

function query(selection: Selection, more: Record<string, number> = {}): string {
  const given = Object.entries({ ...selection, ...more }).filter(([, value]) => value !== undefined);
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString();
}

export interface FoundMessages {
  messages: StoredMessage[];
  isComplete: boolean;
}

/** The first messages of a queue or a topic. */
export async function peekMessages(source: Source, limit: number): Promise<FoundMessages> {
  const wanted = query(source.selection, { limit, body_bytes: PREVIEW_BYTES_MAX });
  const messages = await get<StoredMessage[]>(`${of('messages', source)}?${wanted}`);
  return { messages, isComplete: messages.length < limit };
}

/** Searches everything. */
export async function findMessages(selection: Selection, limit: number): Promise<FoundMessages> {
  const wanted = query(selection, { limit, body_bytes: PREVIEW_BYTES_MAX });
  const found = await get<{ messages: StoredMessage[]; complete: boolean }>(`/troika/messages?${wanted}`);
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

/** To the queues in which they were dead-lettered. */
export const retryMessages = (source: Source, limit: number): Promise<Transferred> =>
  transfer(`${of('dead-letters', source)}/retry`, { limit, selection: source.selection });

export const deleteMessages = (source: Source): Promise<Transferred> =>
  request('POST', `${of('messages', source)}/delete`, { selection: source.selection });

export const explain = ({ vhost, ...message }: Unsent): Promise<Explanation> =>
  request('POST', `/troika/explain${path(vhost)}`, message);
