// The definition of a bridge as a form edits it. Each change touches only its own keys, so the others stay.

export type Definition = Readonly<Record<string, unknown>>;
export type Side = 'src' | 'dest';

/** `undefined` removes a key. */
export function changed(definition: Definition, changes: Definition): Definition {
  return Object.fromEntries(
    Object.entries({ ...definition, ...changes }).filter(([, value]) => value !== undefined),
  );
}

export const isDefinition = (value: unknown): value is Definition =>
  typeof value === 'object' && value !== null && !Array.isArray(value);

export const textOf = (value: unknown): string =>
  typeof value === 'string' ? value : value === undefined ? '' : JSON.stringify(value);

/** Where an end of a shovel can be, with the scheme of its URIs, and what it can name there. */
export const PLACES = {
  local: { scheme: 'amqp', example: '', objects: ['queue', 'exchange', 'topic'] },
  amqp091: { scheme: 'amqp', example: 'amqp://host:5672/vhost', objects: ['queue', 'exchange'] },
  amqp10: { scheme: 'amqp', example: 'amqp://host:5672', objects: ['address'] },
  openwire: { scheme: 'tcp', example: 'tcp://host:61616', objects: ['queue', 'topic'] },
  rocketmq: { scheme: 'rocketmq', example: 'rocketmq://name-server:9876', objects: ['topic'] },
} as const;

export type Place = keyof typeof PLACES;
const OBJECTS = ['queue', 'exchange', 'topic', 'address'] as const;
/** A target without a name sends each message where it was published to. */
export type EndObject = (typeof OBJECTS)[number] | 'own';

const LOCAL_URI = /^amqp:\/\/(?:\/([^?]*))?$/;

export const localUri = (vhost: string): string =>
  vhost === '/' ? 'amqp://' : `amqp:///${encodeURIComponent(vhost)}`;

function decoded(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** `undefined` unless it is one URI without a host. */
export function localVhost(uri: unknown): string | undefined {
  const found = typeof uri === 'string' ? LOCAL_URI.exec(uri) : null;
  return found ? decoded(found[1] || '/') : undefined;
}

export function placeOf(definition: Definition, side: Side): Place {
  const protocol = textOf(definition[`${side}-protocol`]) || 'amqp091';
  if (protocol === 'amqp091' && localVhost(definition[`${side}-uri`]) !== undefined) return 'local';
  return Object.hasOwn(PLACES, protocol) ? (protocol as Place) : 'amqp091';
}

export function objectOf(definition: Definition, side: Side): EndObject {
  const present = OBJECTS.filter((one) => definition[`${side}-${one}`] !== undefined);
  // RabbitMQ's console writes an empty name for none.
  return present.find((one) => definition[`${side}-${one}`] !== '') ?? present.at(-1) ?? 'own';
}

/** The name stays. */
export function withObject(definition: Definition, side: Side, object: EndObject): Definition {
  const name = definition[`${side}-${objectOf(definition, side)}`] ?? '';
  const names = Object.fromEntries(
    OBJECTS.map((one) => [`${side}-${one}`, one === object ? name : undefined]),
  );
  const key = object === 'exchange' ? {} : { [`${side}-exchange-key`]: undefined };
  const isLocalTopic = object === 'topic' && placeOf(definition, side) === 'local';
  return changed(definition, { ...names, ...key, ...(isLocalTopic && { [`${side}-protocol`]: 'local' }) });
}

export function withPlace(definition: Definition, side: Side, place: Place, vhost: string): Definition {
  const moved = changed(definition, {
    [`${side}-protocol`]: place === 'local' || place === 'amqp091' ? undefined : place,
    [`${side}-uri`]: place === 'local' ? localUri(vhost) : '',
  });
  const objects: readonly EndObject[] = PLACES[place].objects;
  const object = objectOf(definition, side);
  return withObject(moved, side, objects.includes(object) ? object : objects[0]!);
}

/** The URIs of one end, with the login that they share apart. */
export interface Peer {
  /** Separated by spaces. */
  addresses: string;
  user: string;
  password: string;
}

const WITH_LOGIN = /^(\w+:\/\/)(?:([^:/?]*)(?::([^/?]*))?@)?(.*)$/;

/** URIs with different logins keep them. */
export function readPeer(value: unknown): Peer {
  const uris = [value ?? []].flat().map(textOf);
  const parts = uris.map((uri) => WITH_LOGIN.exec(uri));
  const [, , user = '', password = ''] = parts[0] ?? [];
  const isShared = parts.every((one) => one && (one[2] ?? '') === user && (one[3] ?? '') === password);
  if (!isShared) return { addresses: uris.join(' '), user: '', password: '' };
  const addresses = parts.map((one) => one![1]! + one![4]!).join(' ');
  return { addresses, user: decoded(user), password: decoded(password) };
}

/** One URI, or a list of several. An address without a scheme gets this one. */
export function writePeer({ addresses, user, password }: Peer, scheme: string): string | string[] {
  const secret = password && `:${encodeURIComponent(password)}`;
  const login = user || password ? `${encodeURIComponent(user)}${secret}@` : '';
  const uris = (addresses.match(/\S+/g) ?? []).map((address) => {
    const whole = address.includes('://') ? address : `${scheme}://${address}`;
    return WITH_LOGIN.exec(whole)?.[2] === undefined ? whole.replace('://', () => `://${login}`) : whole;
  });
  return uris.length > 1 ? uris : (uris[0] ?? '');
}

/** A key with a field of its own. */
export interface Option {
  /** Of two spellings, the first is written unless the definition has the second. */
  keys: readonly [string, string?];
  word: 'ack_mode' | 'prefetch' | 'reconnect' | 'delete_after' | 'headers' | 'hops' | 'expires' | 'ttl';
  type: 'number' | 'flag' | 'text' | 'ack_mode';
  /** The server's default. */
  usual?: string;
}

const SHARED: Option[] = [
  { keys: ['ack-mode'], word: 'ack_mode', type: 'ack_mode' },
  { keys: ['reconnect-delay'], word: 'reconnect', type: 'number', usual: '5' },
];

export const SHOVEL_OPTIONS: readonly Option[] = [
  ...SHARED,
  { keys: ['src-prefetch-count', 'prefetch-count'], word: 'prefetch', type: 'number', usual: '1000' },
  { keys: ['src-delete-after', 'delete-after'], word: 'delete_after', type: 'text', usual: 'never' },
  { keys: ['dest-add-forward-headers', 'add-forward-headers'], word: 'headers', type: 'flag' },
];

export const UPSTREAM_OPTIONS: readonly Option[] = [
  ...SHARED,
  { keys: ['prefetch-count'], word: 'prefetch', type: 'number', usual: '1000' },
  { keys: ['max-hops'], word: 'hops', type: 'number', usual: '1' },
  { keys: ['expires'], word: 'expires', type: 'number' },
  { keys: ['message-ttl'], word: 'ttl', type: 'number' },
];

export const keyOf = (definition: Definition, { keys: [usual, older] }: Option): string =>
  older && definition[usual] === undefined && definition[older] !== undefined ? older : usual;

/** The keys for which a form with these options has no field. */
export function otherKeys(definition: Definition, options: readonly Option[]): string[] {
  const named = /^((src|dest)-(uri|protocol|queue|exchange|exchange-key|topic|address)|uri|exchange|queue)$/;
  const isOption = (key: string) => options.some((option) => keyOf(definition, option) === key);
  return Object.keys(definition).filter((key) => !named.test(key) && !isOption(key));
}
