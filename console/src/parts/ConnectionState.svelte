<script lang="ts">
  import { t, type Word } from '../lib/words.svelte';

  const { state }: { state: string } = $props();
  const WORDS: Record<string, Word> = {
    running: 'state.running',
    blocked: 'state.blocked',
    opening: 'state.opening',
    closing: 'state.closing',
  };
  const word = $derived(WORDS[state]);
</script>

<span class={{ badge: state === 'blocked' }}>{word ? t(word) : state}</span>
