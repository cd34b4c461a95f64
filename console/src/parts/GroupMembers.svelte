<!-- Members of RocketMQ's groups: what each subscribes to, and which client it is. -->
<script lang="ts">
  import type { ConsumerRow } from '../lib/answers';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';

  interface Props {
    vhost: string;
    members: ConsumerRow[];
    /** Each row names its group in place of its client. */
    hasGroups?: boolean;
  }
  const { vhost, members, hasGroups = false }: Props = $props();
</script>

<div class="scroll" {@attach scrollsByKeys}>
  <table>
    <thead>
      <tr>
        <th scope="col">{t(hasGroups ? 'kind.group' : 'group.member')}</th>
        <th scope="col">{t('group.subscription')}</th>
        <th scope="col">{t('group.mode')}</th>
        <th scope="col">{t('version')}</th>
      </tr>
    </thead>
    <tbody>
      {#each members as { name, group, member }, at (at)}
        <!-- Every member subscribes to the retries of its group. -->
        {const subscriptions = $derived(
          member?.subscriptions.filter(({ topic }) => topic !== `%RETRY%${group}`),
        )}
        <tr>
          <th scope="row">
            {#if hasGroups}
              <a class="name" href={to(['groups', vhost, group ?? ''])}>{group}</a>
            {:else}
              <a class="name" href={to(['connections', member?.connection_name ?? ''])}>{name}</a>
            {/if}
          </th>
          <td>
            {#each subscriptions ?? [] as { topic, filter, sql } (topic)}
              <div>
                <a class="name" href={to(['topics', vhost, topic])}>{topic}</a>
                {#if filter === '*'}
                  <span class="none">· {t('group.filter.none')}</span>
                {:else}
                  <span class="none">· {sql ? 'SQL92' : t('rocketmq.tag')}</span>
                  <code class="name">{filter}</code>
                {/if}
              </div>
            {/each}
          </td>
          <td>{t(member?.broadcasting ? 'group.broadcasting' : 'group.clustering')}</td>
          <td>{[member?.language, member?.version].filter(Boolean).join(' ')}</td>
        </tr>
      {/each}
    </tbody>
  </table>
</div>
