// Changes by forms. `PUT` alone would replace whatever is there, so each names the state that its user has seen.

import { request, versionOf } from './api';

/** The headers for a change of this version, or of a free name. */
export const onlyIf = (version: string | undefined): Record<string, string> =>
  version === undefined ? { 'If-None-Match': '*' } : { 'If-Match': version };

/**
 * Without `seen`, it creates an object, and fails if the name is taken. Otherwise `seen` is the answer with which the
 * form was filled, and it fails if the object has been changed or deleted since.
 */
export function save(url: string, body: unknown, seen?: object): Promise<unknown> {
  // A proxy may have removed the version.
  return request('PUT', url, body, { headers: onlyIf(seen && (versionOf(seen) ?? '*')) });
}
