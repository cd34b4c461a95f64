<!-- Typed values of a JMS message: its properties, or the entries of its body. They are foreign text. -->
<script lang="ts">
  import type { JmsField } from '../lib/answers';
  import { t } from '../lib/words.svelte';

  /** The entries of a stream have numbers instead of names. */
  const { fields, isNumbered = false }: { fields: JmsField[]; isNumbered?: boolean } = $props();
</script>

<table>
  <thead>
    <tr>
      <th scope="col">{t(isNumbered ? 'jms.place' : 'name')}</th>
      <th scope="col">{t('type')}</th>
      <th scope="col" class="value">{t('jms.value')}</th>
    </tr>
  </thead>
  <tbody>
    {#each fields as { name, type, value }, at (at)}
      <tr>
        <th scope="row" class="name">{name}</th>
        <td class="none">{type}</td>
        <td class="name value">{value}</td>
      </tr>
    {/each}
  </tbody>
</table>

<style>
  tbody th {
    font-weight: normal;
  }
  .none,
  thead th {
    white-space: nowrap;
  }
  .value {
    width: 60%;
    white-space: pre-wrap;
  }
</style>
