// Single sign-on. The server talks to the provider and keeps the tokens; this tab only remembers what it has started.

import type { ConsoleSignOnStart } from './answers';
import { request, RequestError, SIGN_ON_REFUSED } from './api';
import { t } from './words.svelte';

const KEY = 'troika.sign-on';

interface Started extends ConsoleSignOnStart {
  provider: number;
  /** The page that the user wanted. */
  hash: string;
}

/** As the browser sees it, which may be through a proxy. */
const home = (): string => new URL('.', location.href).href;

export async function start(provider: number): Promise<void> {
  const answer = await request<ConsoleSignOnStart>('POST', '/troika/sign-on/start', {
    provider,
    home: home(),
  });
  const started: Started = { ...answer, provider, hash: location.hash };
  sessionStorage.setItem(KEY, JSON.stringify(started));
  location.assign(answer.url);
}

/** The provider has sent the browser back, with its answer in the query. */
export async function finish(): Promise<void> {
  const query = new URLSearchParams(location.search);
  const started = JSON.parse(sessionStorage.getItem(KEY) ?? 'null') as Started | null;
  sessionStorage.removeItem(KEY);
  history.replaceState(null, '', home());
  if (!started || query.get('state') !== started.state) {
    throw new RequestError(400, SIGN_ON_REFUSED, t('sign_on.not_started'));
  }
  if (started.hash) location.replace(started.hash);
  const code = query.get('code');
  if (!code)
    throw new RequestError(400, SIGN_ON_REFUSED, query.get('error_description') ?? query.get('error') ?? '');
  const { provider, nonce, verifier } = started;
  const issuer = query.get('iss');
  await request('POST', '/troika/sign-on/finish', { provider, home: home(), code, issuer, nonce, verifier });
}
