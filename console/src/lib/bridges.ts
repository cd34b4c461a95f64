// Bridges to other brokers.

import type { BridgeRow, LinkEndReport } from './answers';
import { path } from './api';
import { t } from './words.svelte';

export const urlOf = ({ vhost, kind, name }: Pick<BridgeRow, 'vhost' | 'kind' | 'name'>): string =>
  `/troika/bridges${path(vhost, kind, name)}`;

/** The broker of a source or target, and the names there. */
export function described({ uri, queue, topic, exchange, routing_key }: LinkEndReport): string {
  const parts = [uri ?? t('bridge.here'), queue, topic, exchange, routing_key];
  return parts.filter(Boolean).join(' · ');
}
