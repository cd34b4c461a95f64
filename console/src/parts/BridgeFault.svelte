<!-- Why a bridge does not forward. The server's own words have the details. -->
<script lang="ts">
  import { faultText, type Faulty } from '../lib/bridges';

  const { of, hasDetail = false }: { of: Faulty; hasDetail?: boolean } = $props();
  const text = $derived(faultText(of));
  const detail = $derived(of.reason?.replace(/^(source|target): /, '') ?? '');
</script>

{#if of.reason}
  <p title={detail}>{text}</p>
  {#if hasDetail && !text.includes(detail)}<small lang="en">{detail}</small>{/if}
{/if}

<style>
  p,
  small {
    margin: 0.15rem 0 0;
    unicode-bidi: isolate;
    overflow-wrap: anywhere;
  }
</style>
