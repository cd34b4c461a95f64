<!-- Rows of names, values and their types. There is always an empty one at the end. -->
<script lang="ts">
  import { type Pair, readValue, usualType, VALUE_TYPES, type ValueType } from '../lib/pairs';
  import { t } from '../lib/words.svelte';

  interface Props {
    label: string;
    pairs: Pair[];
    /** Names that the server knows. With them, the name of a setting chooses its type. */
    known?: readonly string[];
    /** Other names are the user's own, such as `api-version`, and choose no type. */
    hasHeaders?: boolean;
  }
  let { label, pairs = $bindable(), known = [], hasHeaders = known.length === 0 }: Props = $props();
  const id = $props.id();

  const EMPTY: Pair = { name: '', value: '', type: 'text' };

  function edited(at: number, change: Partial<Pair>) {
    const next = [...pairs, EMPTY];
    next[at] = { ...next[at]!, ...change };
    pairs = next.filter(({ name, value, type }) => name !== '' || value !== '' || type !== 'text');
  }

  function renamed(at: number, old: Pair, name: string) {
    const hasOtherType = !hasHeaders && usualType(name) !== usualType(old.name);
    edited(at, { name, type: hasOtherType ? usualType(name) : old.type });
  }

  function problemOf(pair: Pair): string {
    return pair.name !== '' && readValue(pair) === undefined ? t('pair.invalid') : '';
  }
</script>

<fieldset>
  <legend>{label}</legend>
  {#each [...pairs, EMPTY] as pair, at (at)}
    <div class="pair">
      <input
        value={pair.name}
        list={id}
        required={pair.value !== ''}
        placeholder={t('pair.name')}
        aria-label={t('pair.name')}
        spellcheck="false"
        oninput={(event) => renamed(at, pair, event.currentTarget.value)}
      />
      <input
        value={pair.value}
        placeholder={t('pair.value')}
        aria-label={t('pair.value')}
        spellcheck="false"
        oninput={(event) => edited(at, { value: event.currentTarget.value })}
        {@attach (field) => field.setCustomValidity(problemOf(pair))}
      />
      <select
        value={pair.type}
        aria-label={t('pair.type')}
        onchange={(event) => edited(at, { type: event.currentTarget.value as ValueType })}
      >
        {#each VALUE_TYPES as type (type)}<option value={type}>{t(`pair.type.${type}`)}</option>{/each}
      </select>
    </div>
  {/each}
  <datalist {id}>
    {#each known as name (name)}<option value={name}></option>{/each}
  </datalist>
</fieldset>

<style>
  .pair {
    display: grid;
    grid-template-columns: minmax(0, 4fr) minmax(0, 3fr) auto;
    gap: 0.4rem;
    margin-bottom: 0.4rem;
  }
  @media (max-width: 30rem) {
    .pair {
      grid-template-columns: minmax(0, 1fr) auto;
    }
    .pair > :first-child {
      grid-column: span 2;
    }
  }
</style>
