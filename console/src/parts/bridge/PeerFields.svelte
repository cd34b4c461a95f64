<!-- Where another broker is, and how to log in there. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { type Place, PLACES, readPeer, writePeer } from '../../lib/bridge-definition';
  import { t } from '../../lib/words.svelte';

  interface Props {
    /** It is read once: what the user types need not be a URI yet. */
    uri: unknown;
    place: Place;
    onchange: (uri: string | string[]) => void;
  }
  const { uri, place, onchange }: Props = $props();
  const peer = $state(untrack(() => readPeer(uri)));
  const hasKeys = $derived(place === 'rocketmq');

  const typed = (field: keyof typeof peer) => (event: Event & { currentTarget: HTMLInputElement }) => {
    peer[field] = event.currentTarget.value;
    onchange(writePeer(peer, PLACES[place].scheme));
  };
</script>

<label>
  <span>{t('bridge.uri')}</span>
  <input
    value={peer.addresses}
    oninput={typed('addresses')}
    placeholder={PLACES[place].example}
    required
    spellcheck="false"
  />
  <small>{t('bridge.uri.about')}</small>
</label>
<div class="columns">
  <label>
    <span>{hasKeys ? 'AccessKey' : t('user')}</span>
    <input value={peer.user} oninput={typed('user')} autocomplete="off" spellcheck="false" />
  </label>
  <label>
    <span>{hasKeys ? 'SecretKey' : t('password')}</span>
    <input type="password" value={peer.password} oninput={typed('password')} autocomplete="new-password" />
  </label>
</div>
