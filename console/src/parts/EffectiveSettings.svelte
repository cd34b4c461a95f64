<!-- Which settings hold, and where each comes from. -->
<script lang="ts">
  import type { Arguments } from '../lib/objects';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import SettingValue from './SettingValue.svelte';

  interface Props {
    declared: Arguments;
    effective?: Arguments;
    policy: string | null;
    operatorPolicy?: string | null;
  }
  const { declared, effective = {}, policy, operatorPolicy = null }: Props = $props();
  const policies = $derived([policy, operatorPolicy].filter((name) => name != null));
</script>

{#if Object.keys({ ...declared, ...effective }).length === 0}
  <p class="none">{t('settings.none')}</p>
{:else}
  <div class="scroll narrow" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('setting')}</th><th scope="col">{t('value')}</th><th scope="col">{t('from')}</th>
        </tr>
      </thead>
      <tbody>
        {#each Object.entries(declared) as [name, value] (name)}
          <tr>
            <th scope="row">{name}</th>
            <td><SettingValue {name} {value} /></td>
            <td>{t('from.declaration')}</td>
          </tr>
        {/each}
        {#each Object.entries(effective) as [name, value] (name)}
          <tr>
            <th scope="row">{name}</th>
            <td><SettingValue {name} {value} /></td>
            <td>
              {t('from.policy')}
              {#each policies as one, at (at)}
                {at > 0 ? ', ' : ''}<a class="name" href={to(['policies'])}>{one}</a>
              {/each}
            </td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
{/if}
