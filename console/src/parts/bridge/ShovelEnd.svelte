<!-- The source or the target of a shovel. -->
<script lang="ts">
  import {
    changed,
    type Definition,
    type EndObject,
    localUri,
    localVhost,
    objectOf,
    type Place,
    placeOf,
    PLACES,
    type Side,
    textOf,
    withObject,
    withPlace,
  } from '../../lib/bridge-definition';
  import { t } from '../../lib/words.svelte';
  import PeerFields from './PeerFields.svelte';

  interface Props {
    definition: Definition;
    side: Side;
    /** That of the shovel, and all. */
    vhost: string;
    vhosts: string[];
    onchange: (definition: Definition) => void;
  }
  const { definition, side, vhost, vhosts, onchange }: Props = $props();
  // An address without a host is local, too, and must not take its field away while it is typed.
  // svelte-ignore state_referenced_locally
  let place = $state(placeOf(definition, side));
  const object = $derived(objectOf(definition, side));
  const objects = $derived.by(() => {
    const mayBeOwn = side === 'dest' && (place === 'local' || place === 'amqp091');
    return new Set<EndObject>([...PLACES[place].objects, ...(mayBeOwn ? (['own'] as const) : []), object]);
  });
  const own = $derived(localVhost(definition[`${side}-uri`]));
  const set = (key: string, value: unknown) => onchange(changed(definition, { [`${side}-${key}`]: value }));

  function move(next: Place) {
    onchange(withPlace(definition, side, next, vhost));
    place = next;
  }
</script>

<fieldset class="panel">
  <legend>{t(side === 'src' ? 'bridge.source' : 'bridge.target')}</legend>
  <label>
    <span>{t('bridge.place')}</span>
    <select value={place} onchange={(event) => move(event.currentTarget.value as Place)}>
      {#each Object.keys(PLACES) as Place[] as one (one)}<option value={one}>
          {t(`bridge.place.${one}`)}
        </option>{/each}
    </select>
  </label>
  {#if place !== 'local'}
    {#key place}<PeerFields
        uri={definition[`${side}-uri`]}
        {place}
        onchange={(uri) => set('uri', uri)}
      />{/key}
  {:else if own !== undefined && (vhosts.length > 1 || own !== vhost)}
    <label>
      <span>{t('vhost')}</span>
      <select value={own} onchange={(event) => set('uri', localUri(event.currentTarget.value))}>
        {#each new Set([...vhosts, own]) as one (one)}<option value={one}>{one}</option>{/each}
      </select>
    </label>
  {/if}
  <div class="columns">
    <label>
      <span>{t('type')}</span>
      <select
        value={object}
        onchange={(event) => onchange(withObject(definition, side, event.currentTarget.value as EndObject))}
      >
        {#each objects as one (one)}
          <option value={one}>
            {t(one === 'topic' && place === 'local' ? 'kind.topic.rocketmq' : `bridge.object.${one}`)}
          </option>
        {/each}
      </select>
    </label>
    {#if object !== 'own'}
      <label>
        <span>{t('name')}</span>
        <input
          value={textOf(definition[`${side}-${object}`])}
          oninput={(event) => set(object, event.currentTarget.value)}
          placeholder={object === 'address' ? '/queues/orders' : ''}
          required={object !== 'exchange'}
          spellcheck="false"
        />
      </label>
    {/if}
  </div>
  {#if object === 'exchange' || definition[`${side}-exchange-key`] !== undefined}
    <label>
      <span>{t('routing_key')}</span>
      <input
        value={textOf(definition[`${side}-exchange-key`])}
        oninput={(event) => set('exchange-key', event.currentTarget.value || undefined)}
        placeholder={side === 'dest' ? t('bridge.object.own') : ''}
        spellcheck="false"
      />
    </label>
  {/if}
</fieldset>

<style>
  fieldset {
    align-content: start;
    gap: 0;
    padding: 0.6rem 1rem 0.1rem;
    border: 1px solid var(--line);
  }
  legend {
    padding: 0 0.35rem;
    font-size: 1rem;
  }
</style>
