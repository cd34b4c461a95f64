// Requests to the server. The page uses only its public API.

import { isOfProxy, noteContact, OF_CHANGES, OF_READS, within } from './contact';
import { parseAnswer } from './json';

export type Method = 'GET' | 'PUT' | 'POST' | 'DELETE';

/** Why a request failed. `code` and `reason` are those of the server. */
export class RequestError extends Error {
  constructor(
    readonly status: number,
    readonly code: string,
    readonly reason: string,
    /** The whole body, if it is JSON. */
    readonly body?: unknown,
  ) {
    super(reason);
  }
}

/** The server did not answer. */
export const UNREACHABLE = 'unreachable';

/** The server did not answer a change, which it may have made. */
export const RESULT_UNKNOWN = 'result_unknown';

/** It answers, but cannot serve: in a cluster, there is no leader. */
export const UNAVAILABLE = 'service_unavailable';

/** The provider or the server has refused a single sign-on. */
export const SIGN_ON_REFUSED = 'sign_on_refused';

/** Any text. The server compares it with that of the session only if something changes. */
let token = 'none';
let onSessionEnded = () => {};

export function setToken(next: string | undefined, ended: () => void): void {
  token = next ?? 'none';
  onSessionEnded = ended;
}

/** Changes need the token, which the page of a resumed session must ask for. */
let tokenKnown: Promise<unknown> = Promise.resolve();

export function changesWaitFor(session: Promise<unknown>): void {
  tokenKnown = session.catch(() => {});
}

/** The server did not end the session. */
export const STILL_LOGGED_IN = 'still_logged_in';

/** An object has more messages than the user has agreed to lose. */
export const MORE_MESSAGES = 'more_messages';

/** The server has cut a body that was asked for whole. */
export const BODY_CUT = 'body_cut';

/** A browser removes `.` and `..` from a path, also if they are encoded. The request would meet another object. */
export const DOTS_AS_NAME = 'dots_as_name';

/** A header takes one byte for each character, and the server reads these as UTF-8. */
export const utf8 = (text: string): string => String.fromCharCode(...new TextEncoder().encode(text));

/** Encodes the parts of a path. */
export function path(...parts: string[]): string {
  return parts.map((part) => `/${encodeURIComponent(part)}`).join('');
}

const versions = new WeakMap<object, string>();

/** The `ETag` with which an answer has come. */
export const versionOf = (answer: object): string | undefined => versions.get(answer);

interface RequestOptions {
  signal?: AbortSignal | undefined;
  headers?: Record<string, string>;
  /** Gets the texts of the answer's `Warning` headers, such as the node that it covers. */
  onWarnings?: ((texts: string[]) => void) | undefined;
}

export async function request<T>(
  method: Method,
  url: string,
  body?: unknown,
  { signal, headers, onWarnings }: RequestOptions = {},
): Promise<T> {
  if (/^[^?]*\/\.\.?(\/|\?|$)/.test(url)) throw new RequestError(400, DOTS_AS_NAME, '');
  const isRead = method === 'GET';
  if (!isRead) await tokenKnown;
  const silence = new RequestError(0, isRead ? UNREACHABLE : RESULT_UNKNOWN, '');
  const [response, text] = await within(isRead ? OF_READS : OF_CHANGES, async (givenUp) => {
    const response = await fetch(`api${url}`, {
      method,
      // An `ETag` covers only the settings of an object, so a proxy's 304 would freeze its numbers.
      cache: 'no-store',
      signal: signal ? AbortSignal.any([signal, givenUp]) : givenUp,
      headers: { 'X-Troika-Token': token, ...headers },
      body: body instanceof Blob ? body : (JSON.stringify(body) ?? null),
    });
    return [response, await response.text()] as const;
  }).catch((error: unknown) => {
    throw signal?.aborted ? error : silence;
  });
  // The server's own errors are JSON.
  if (isOfProxy(response.status) && !text.startsWith('{"error"')) throw silence;
  noteContact();
  if (response.ok) {
    onWarnings?.(response.headers.get('Warning')?.match(/(?<=299 - ")[^"]*/g) ?? []);
    const answer = text === '' ? undefined : parseAnswer(text);
    const version = response.headers.get('ETag');
    if (version && answer instanceof Object) versions.set(answer, version);
    return answer as T;
  }
  const failure = readFailure(response.status, text);
  // The second one: the password has changed.
  if (['session_ended', 'not_authorized'].includes(failure.code)) onSessionEnded();
  throw failure;
}

function readFailure(status: number, text: string): RequestError {
  try {
    const body = JSON.parse(text) as { error?: unknown; reason?: unknown };
    const { error, reason } = body;
    const shown = typeof reason === 'string' ? reason : JSON.stringify(reason);
    return new RequestError(status, String(error), shown, body);
  } catch {
    return new RequestError(status, `http_${status}`, text);
  }
}

export const get = <T>(
  url: string,
  signal?: AbortSignal,
  onWarnings?: RequestOptions['onWarnings'],
): Promise<T> => request<T>('GET', url, undefined, { signal, onWarnings });

/** The body of a response that has no end. */
export async function openStream(
  url: string,
  signal: AbortSignal,
): Promise<ReadableStreamDefaultReader<Uint8Array>> {
  const response = await fetch(`api${url}`, { signal, headers: { 'X-Troika-Token': token } });
  if (!response.ok || !response.body) throw new RequestError(response.status, `http_${response.status}`, '');
  return response.body.getReader();
}
