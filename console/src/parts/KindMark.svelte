<!-- The kind of an object, by symbol and word. -->
<script lang="ts">
  import type { Kind } from '../lib/objects';
  import { t } from '../lib/words.svelte';
  import Icon from './Icon.svelte';

  const { kind }: { kind: Kind | 'bridge' | 'cluster' | 'disk' } = $props();
</script>

<span class="kind" data-kind={kind} title={t(`kind.${kind}`)}>
  <Icon name={kind} label={t(`kind.${kind}`)} />
</span>

<style>
  .kind {
    display: inline-flex;
    padding: 0.2rem;
    border-radius: 5px;
    background: var(--sunken);
    color: var(--ink-2);
    vertical-align: middle;
  }
  [data-kind='exchange'] {
    color: var(--series-out);
  }
  [data-kind='topic'],
  [data-kind='group'] {
    color: var(--series-ack);
  }
  [data-kind='bridge'] {
    color: var(--series-wait);
  }
  [data-kind='subscription'],
  [data-kind='stream'] {
    color: var(--series-in);
  }
</style>
