<!-- What an import would create, change and refuse. -->
<script lang="ts" module>
  import type { DefinitionOutcome as Outcome, ImportPreview as Preview } from '../lib/answers';

  const OUTCOMES: readonly Outcome[] = ['created', 'changed', 'approximated', 'refused'];
</script>

<script lang="ts">
  import { count } from '../lib/format';
  import { categoryName } from '../lib/objects';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t, translated } from '../lib/words.svelte';
  import FieldChanges from './FieldChanges.svelte';
  import Icon from './Icon.svelte';

  const { preview }: { preview: Preview } = $props();
  const own = $derived(
    preview.objects.find(
      ({ category, name, fields }) => category === 'users' && name === session.user?.name && fields,
    ),
  );
</script>

{#if own?.fields?.some(({ field }) => field === 'password_hash')}
  <p class="verdict warning" role="note">{t('definitions.own_password')}</p>
{/if}
<dl class="figures">
  {#each OUTCOMES as outcome (outcome)}
    <div>
      <dt>{t(`outcome.${outcome}`)}</dt>
      <dd>{count(preview.counts[outcome] ?? 0)}</dd>
    </div>
  {/each}
</dl>
{#if preview.objects.length === 0}
  <p>{t('definitions.same')}</p>
{:else}
  <div class="scroll list" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('name')}</th>
          <th scope="col">{t('type')}</th>
          <th scope="col">{t('vhost')}</th>
          <th scope="col">{t('outcome')}</th>
          <th scope="col">{t('plan.values')}</th>
        </tr>
      </thead>
      <tbody>
        {#each preview.objects as { outcome, category, vhost, name, reason, fields = [] }, at (at)}
          <tr>
            <th scope="row">
              <span class="name">{name || '–'}</span>
              {#if reason}<small class="name">{translated(reason)}</small>{/if}
            </th>
            <td>{categoryName(category)}</td>
            <td class="name">{vhost ?? '–'}</td>
            <td class={outcome}>
              {#if reason}<Icon name="warning" />{/if}
              {t(`outcome.${outcome}`)}
            </td>
            <td><FieldChanges {fields} /></td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
{/if}

<style>
  .list {
    max-height: 30rem;
    overflow-y: auto;
  }
  .refused {
    color: var(--bad);
    font-weight: 600;
  }
</style>
