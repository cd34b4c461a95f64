<!-- The user confirms a loss by typing the name of the object. -->
<script lang="ts">
  import { printableName } from '../lib/printable';
  import { t } from '../lib/words.svelte';

  // eslint-disable-next-line prefer-const -- A bindable property needs `let`, and all stand in one declaration.
  let { name, isConfirmed = $bindable() }: { name: string; isConfirmed: boolean } = $props();
</script>

<label>
  <span>{t('confirm.type')} <strong class="name">{name}</strong></span>
  <input
    oninput={(event) => (isConfirmed = [name, printableName(name)].includes(event.currentTarget.value))}
    autocomplete="off"
    spellcheck="false"
  />
</label>
