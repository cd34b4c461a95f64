// The address is the state of the page: `#/queues/%2F/orders?sort=name`. Paths of objects are those
// of RabbitMQ's console, so that old links work.

interface Route {
  /** Decoded. */
  path: string[];
  query: URLSearchParams;
  hash: string;
}

function decoded(part: string): string {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}

function read(): Route {
  const [path = '', query = ''] = location.hash.replace(/^#\/?/, '').split('?', 2);
  const parts = path === '' ? [] : path.split('/').map(decoded);
  return { path: parts, query: new URLSearchParams(query), hash: location.hash };
}

let current = $state.raw(read());
addEventListener('hashchange', () => (current = read()));

export const route = {
  get path(): string[] {
    return current.path;
  },
  get query(): URLSearchParams {
    return current.query;
  },
};

export type Query = Record<string, string | undefined>;

function withQuery(path: string, query: URLSearchParams): string {
  const text = query.toString();
  return text === '' ? path : `${path}?${text}`;
}

/** The address of a page, for links. */
export function to(path: string[], query: Query = {}): string {
  const given = Object.entries(query).filter((pair): pair is [string, string] => !!pair[1]);
  const parts = path.map(encodeURIComponent);
  return withQuery(`#/${parts.join('/')}`, new URLSearchParams(given));
}

export function go(path: string[], query: Query = {}): void {
  location.hash = to(path, query);
}

/** Changes parts of the query. The browser's button "back" leaves the page, not each change. */
export function change(query: Query): void {
  // A timer can run between a navigation and its event, and must not undo it.
  if (location.hash !== current.hash) return;
  const next = new URLSearchParams(current.query);
  for (const [name, value] of Object.entries(query)) {
    if (value) next.set(name, value);
    else next.delete(name);
  }
  const path = current.path.map(encodeURIComponent).join('/');
  history.replaceState(null, '', withQuery(`#/${path}`, next));
  current = read();
}
