// The settled messages that a queue keeps, and their replays.

import type { ReplayPreview, ReplayRow, ShownHistory } from './answers';
import { get, path, request } from './api';
import { PREVIEW_BYTES_MAX } from './body';
import { type FoundMessages, query, type Source, type StoredMessage } from './messages';

export type { ReplayPreview, ReplayRow, ShownHistory };

/** Times are those of the settlement. */
export interface ReplayOrder {
  since_ms: number;
  until_ms?: number;
  selector?: string;
  to?: string;
  rate?: number;
}

const of = (vhost: string, queue: string) => `/troika/history${path(vhost, queue)}`;
const urlOf = ({ vhost, number }: ReplayRow) => `/troika/replays${path(vhost, String(number))}`;

export const showHistory = (vhost: string, queue: string, signal: AbortSignal): Promise<ShownHistory> =>
  get(of(vhost, queue), signal);

export async function peekHistory(
  { vhost, queue, selection }: Source,
  limit: number,
): Promise<FoundMessages> {
  const url = `${of(vhost, queue)}/messages?${query(selection, { limit, body_bytes: PREVIEW_BYTES_MAX })}`;
  const { messages, complete } = await get<{ messages: StoredMessage[]; complete: boolean }>(url);
  return { messages, isComplete: complete && messages.length < limit };
}

export const previewReplay = (vhost: string, queue: string, order: ReplayOrder): Promise<ReplayPreview> =>
  request('POST', `${of(vhost, queue)}/preview`, order);

export const startReplay = (vhost: string, queue: string, order: ReplayOrder): Promise<ReplayRow> =>
  request('POST', `${of(vhost, queue)}/replay`, order);

export const showReplay = (replay: ReplayRow, signal: AbortSignal): Promise<ReplayRow> =>
  get(urlOf(replay), signal);

export const cancelReplay = (replay: ReplayRow): Promise<ReplayRow> => request('DELETE', urlOf(replay));

/** The time in an input of the type `datetime-local`. */
export const timeOf = (local: string): number | undefined => (local ? Date.parse(local) : undefined);
