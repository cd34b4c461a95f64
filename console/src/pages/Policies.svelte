<!-- Policies of users and of operators. -->
<script lang="ts">
  import { get, path, request } from '../lib/api';
  import { live } from '../lib/live.svelte';
  import type { Policy } from '../lib/objects';
  import { noneOf, ownVhosts } from '../lib/rights';
  import { scrollsByKeys } from '../lib/scrolling';
  import { session } from '../lib/session.svelte';
  import { t } from '../lib/words.svelte';
  import Confirm from '../parts/Confirm.svelte';
  import Current from '../parts/Current.svelte';
  import EditPolicy from '../parts/EditPolicy.svelte';
  import Failure from '../parts/Failure.svelte';
  import Icon from '../parts/Icon.svelte';
  import SettingValue from '../parts/SettingValue.svelte';
  import Title from '../parts/Title.svelte';

  const vhosts = live((signal) => ownVhosts(signal));
  const ofUsers = live((signal) => get<Policy[]>('/policies', signal));
  const ofOperators = live((signal) => get<Policy[]>('/operator-policies', signal));

  interface Chosen {
    isOperator: boolean;
    policy?: Policy;
  }
  let edited = $state.raw<Chosen | undefined>();
  let deleted = $state.raw<{ isOperator: boolean; policy: Policy } | undefined>();

  const urlOf = ({ isOperator, policy }: { isOperator: boolean; policy: Policy }) =>
    `/${isOperator ? 'operator-policies' : 'policies'}${path(policy.vhost, policy.name)}`;
  const reload = () => Promise.all([ofUsers.reload(), ofOperators.reload()]);
</script>

{#snippet table(policies: Policy[], isOperator: boolean, mayChange: boolean)}
  {#if policies.length === 0}
    <p class="none">{noneOf('policies.none')}</p>
  {:else}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('name')}</th>
            <th scope="col">{t('policy.pattern')}</th>
            <th scope="col">{t('policy.apply_to')}</th>
            <th scope="col">{t('settings')}</th>
            <th scope="col" class="number">{t('policy.priority')}</th>
            <th scope="col"><span class="hidden">{t('change')}</span></th>
          </tr>
        </thead>
        <tbody>
          {#each policies as policy, at (at)}
            <tr>
              <th scope="row">
                <span class="name">{policy.name}</span> <small class="name">{policy.vhost}</small>
              </th>
              <td><code class="name">{policy.pattern}</code></td>
              <td>{policy['apply-to']}</td>
              <td>
                {#each Object.entries(policy.definition) as [key, value] (key)}
                  <div><span class="name">{key}</span>: <SettingValue name={key} {value} /></div>
                {/each}
              </td>
              <td class="number">{policy.priority}</td>
              <td class="actions">
                {#if mayChange}
                  <button class="quiet" onclick={() => (edited = { isOperator, policy })}>
                    {t('change')}
                  </button>
                  <button class="quiet" onclick={() => (deleted = { isOperator, policy })}>
                    {t('delete')}
                  </button>
                {/if}
              </td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  {/if}
{/snippet}

<Title title={t('page.policies')}>
  {#snippet actions()}
    {#if session.isPolicymaker}
      <button class="primary" onclick={() => (edited = { isOperator: false })}>
        <Icon name="plus" />
        {t('policy.add')}
      </button>
    {/if}
  {/snippet}
</Title>
<p class="lead">{t('policies.about')}</p>

<Failure error={ofUsers.error ?? ofOperators.error} />
{#if ofUsers.data}
  <section>{@render table(ofUsers.data, false, session.isPolicymaker)}</section>
{/if}
{#if ofOperators.data}
  <section>
    <header class="section">
      <h2>{t('policies.operator')}</h2>
      {#if session.isAdministrator}
        <button onclick={() => (edited = { isOperator: true })}>{t('policy.add')}</button>
      {/if}
    </header>
    <p class="none">{t('policies.operator.about')}</p>
    {@render table(ofOperators.data, true, session.isAdministrator)}
  </section>
{/if}

{#if edited}
  {const { isOperator, policy: row } = edited}
  {const onclose = () => (edited = undefined)}
  <Current url={row && urlOf({ isOperator, policy: row })} {onclose}>
    {#snippet children(policy: Policy | undefined)}
      <EditPolicy
        vhosts={vhosts.data?.map(({ name }) => name) ?? ['/']}
        {policy}
        {isOperator}
        {onclose}
        ondone={reload}
      />
    {/snippet}
  </Current>
{/if}
{#if deleted}
  {const { policy } = $derived(deleted)}
  {const url = $derived(urlOf(deleted))}
  <Confirm
    vhost={policy.vhost}
    title={t('policy.delete.title')}
    loss={t('policy.delete.loss')}
    name={policy.name}
    verb={t('delete')}
    done={t('deleted', { name: policy.name })}
    run={() => request('DELETE', url)}
    ondone={reload}
    onclose={() => (deleted = undefined)}
  />
{/if}
