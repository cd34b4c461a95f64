<!-- The entries of a set of upstreams. Each keeps the keys with which it overrides its upstream. -->
<script lang="ts">
  import { get, path } from '../../lib/api';
  import { changed, type Definition, textOf } from '../../lib/bridge-definition';
  import { live } from '../../lib/live.svelte';
  import { t } from '../../lib/words.svelte';
  import Icon from '../Icon.svelte';

  interface Props {
    entries: Definition[];
    vhost: string;
    onchange: (entries: Definition[]) => void;
  }
  const { entries, vhost, onchange }: Props = $props();
  const id = $props.id();
  const known = live((signal) =>
    get<{ name: string }[]>(`/parameters${path('federation-upstream', vhost)}?columns=name`, signal),
  );
</script>

<fieldset>
  <legend>{t('bridge.upstreams')}</legend>
  {#each entries as entry, at (at)}
    {const others = $derived(Object.keys(entry).filter((key) => key !== 'upstream'))}
    <div class="marked">
      <input
        value={textOf(entry.upstream)}
        oninput={(event) =>
          onchange(entries.with(at, changed(entry, { upstream: event.currentTarget.value })))}
        list={id}
        aria-label={t('bridge.kind.federation-upstream')}
        required
        spellcheck="false"
      />
      <button
        type="button"
        class="quiet icon-only"
        aria-label={t('binding.remove')}
        onclick={() => onchange(entries.toSpliced(at, 1))}
      >
        <Icon name="close" />
      </button>
    </div>
    {#if others.length > 0}<small class="name">
        {t('bridge.others')} <code>{others.join(', ')}</code>
      </small>{/if}
  {/each}
  <datalist {id}>
    {#each known.data ?? [] as { name } (name)}<option value={name}></option>{/each}
  </datalist>
  <div>
    <button type="button" onclick={() => onchange([...entries, { upstream: '' }])}>
      <Icon name="plus" />
      {t('bridge.upstreams.add')}
    </button>
  </div>
</fieldset>

<style>
  input {
    flex: 1;
    min-width: 0;
  }
</style>
