// Who uses the page. The session is a cookie that scripts cannot read.

import { tick } from 'svelte';

import type { ConsoleLogin as Session, ConsoleLogout, ConsoleUser as User } from './answers';
import { changesWaitFor, get, request, RequestError, setToken, STILL_LOGGED_IN, utf8 } from './api';
import { remember, remembered } from './preferences';

export type { User };

/** That of the last visit, so that the page need not wait to know whether the session still exists. */
function lastUser(): User | undefined {
  const user = remembered('user');
  return user ? (JSON.parse(user) as User) : undefined;
}

function isSignOnAnswer(): boolean {
  return new URLSearchParams(location.search).has('state');
}

/** `undefined` if only the server knows. */
let current = $state.raw<User | null | undefined>(isSignOnAnswer() ? undefined : lastUser());
let loginReason = $state.raw<RequestError | undefined>();

function setUser(user: User | null): void {
  current = user;
  if (user) loginReason = undefined;
  remember('user', user ? JSON.stringify(user) : '');
}

/** The login page says why it appears, unless the user has logged out. */
function end(): void {
  if (current) loginReason = new RequestError(401, 'session_ended', '');
  setUser(null);
}

function use(session: Session): void {
  setToken(session.token, end);
  setUser(session.user);
}

export const session = {
  get user(): User | null | undefined {
    return current;
  },
  get loginReason(): RequestError | undefined {
    return loginReason;
  },
  get isAdministrator(): boolean {
    return has('administrator');
  },
  /** Sees the nodes, and the connections of others. */
  get isMonitoring(): boolean {
    return has('administrator') || has('monitoring');
  },
  get isPolicymaker(): boolean {
    return has('administrator') || has('policymaker');
  },
};

function has(tag: string): boolean {
  return current?.tags.includes(tag) ?? false;
}

export async function resume(): Promise<void> {
  if (isSignOnAnswer()) {
    try {
      await (await import('./sign-on')).finish();
    } catch (error) {
      if (!(error instanceof RequestError)) throw error;
      loginReason = error;
    }
  }
  const resumed = get<Session>('/troika/session').then(use);
  changesWaitFor(resumed);
  return resumed;
}

export async function logIn(name: string, password: string): Promise<void> {
  const headers = { Authorization: `Basic ${btoa(utf8(`${name}:${password}`))}` };
  use(await request<Session>('POST', '/troika/session', undefined, { headers }));
}

export async function logOut(): Promise<void> {
  // The page closes first and aborts its requests. Otherwise, the logout could overtake one, which is then refused.
  const user = current;
  current = undefined;
  await tick();
  // The stream of events closes in a task of its own.
  await new Promise((resolve) => setTimeout(resolve));
  const answer = await request<ConsoleLogout | undefined>('DELETE', '/troika/session').catch(
    (error: RequestError) => {
      // The session had ended before.
      if (current === null) return undefined;
      current = user;
      throw new RequestError(error.status, STILL_LOGGED_IN, error.reason);
    },
  );
  setUser(null);
  if (answer) location.assign(answer.url);
}
