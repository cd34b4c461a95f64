// What the topology calls its nodes, and where they lead.

import type { FlowNode } from '../../lib/answers';
import { pageOf, subscriptionOf } from '../../lib/objects';
import { to } from '../../lib/route.svelte';
import { t } from '../../lib/words.svelte';

export function titleOf({ kind, name, folded }: FlowNode): string {
  if (folded) return name ? `${name}*` : t('topology.rest');
  if (name === '') return t('topology.others');
  const subscription = kind === 'subscription' ? subscriptionOf(name) : undefined;
  return subscription ? `${subscription.client} · ${subscription.name}` : name;
}

export function detailOf({ kind, detail, folded, connections, bridge_kind: bridge }: FlowNode): string {
  if (folded) return t('topology.folded', { count: folded });
  if (bridge) return detail ?? t(`bridge.kind.${bridge}`);
  if (kind === 'publisher' || kind === 'consumer') {
    return connections && connections > 1 ? `${detail} × ${connections}` : (detail ?? '');
  }
  return kind === 'group' ? 'RocketMQ' : kind === 'subscription' ? 'JMS' : (detail ?? '');
}

/** The page of the object itself. */
export function linkOf(vhost: string, { kind, name, bridge_kind: bridge }: FlowNode): string {
  if (kind === 'bridge') return to(['bridges', vhost, bridge ?? '', name]);
  if (kind === 'publisher' || kind === 'consumer')
    return to(['connections'], { name: name.replace(/\*$/, '') });
  return to(pageOf({ kind, vhost, name }));
}
