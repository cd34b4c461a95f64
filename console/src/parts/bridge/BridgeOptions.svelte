<!-- The keys of a definition that most bridges leave at their defaults. -->
<script lang="ts">
  import {
    changed,
    type Definition,
    keyOf,
    type Option,
    otherKeys,
    textOf,
  } from '../../lib/bridge-definition';
  import { t } from '../../lib/words.svelte';

  interface Props {
    definition: Definition;
    options: readonly Option[];
    onchange: (definition: Definition) => void;
  }
  const { definition, options, onchange }: Props = $props();
  const ACK_MODES = ['on-confirm', 'on-publish', 'no-ack'] as const;
  const others = $derived(otherKeys(definition, options));

  const set = (option: Option, value: unknown) =>
    onchange(changed(definition, { [keyOf(definition, option)]: value }));
  const read = (text: string) =>
    text.trim() === '' ? undefined : Number.isFinite(Number(text)) ? Number(text) : text;
</script>

<details>
  <summary>{t('bridge.options')}</summary>
  <div class="columns">
    {#each options as option (option.word)}
      {const value = $derived(definition[keyOf(definition, option)])}
      {const label = $derived(t(`bridge.option.${option.word}`))}
      {#if option.type === 'flag'}
        <label class="check">
          <input
            type="checkbox"
            checked={value === true}
            onchange={(event) => set(option, event.currentTarget.checked || undefined)}
          />
          <span>{label}</span>
        </label>
      {:else}
        <label>
          <span>{label}</span>
          {#if option.type === 'ack_mode'}
            <select
              value={value ?? ACK_MODES[0]}
              onchange={(event) => set(option, event.currentTarget.value)}
            >
              {#each ACK_MODES as mode (mode)}<option value={mode}>{t(`bridge.ack.${mode}`)}</option>{/each}
            </select>
          {:else}
            <input
              type={option.type}
              min="0"
              step="any"
              value={textOf(value)}
              placeholder={option.usual}
              onchange={(event) => set(option, read(event.currentTarget.value))}
            />
          {/if}
        </label>
      {/if}
    {/each}
  </div>
</details>
{#if others.length > 0}<p class="none name">{t('bridge.others')} <code>{others.join(', ')}</code></p>{/if}

<style>
  summary {
    margin-bottom: 0.6rem;
    font-weight: 600;
    cursor: pointer;
  }
</style>
