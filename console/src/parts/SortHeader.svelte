<!-- The head of a column by which the list can be sorted. -->
<script lang="ts">
  import type { Listing } from '../lib/listing';
  import Icon from './Icon.svelte';

  interface Props {
    list: Listing;
    field: string;
    label: string;
    isNumber?: boolean;
  }
  const { list, field, label, isNumber = false }: Props = $props();
  const order = $derived(
    list.sort === field ? 'ascending' : list.sort === `-${field}` ? 'descending' : undefined,
  );
</script>

<th class={{ number: isNumber }} aria-sort={order} scope="col">
  <button type="button" class="sort" onclick={() => list.sortBy(field, isNumber)}>
    {label}
    {#if order}<Icon name={order === 'ascending' ? 'up' : 'down'} />{/if}
  </button>
</th>
