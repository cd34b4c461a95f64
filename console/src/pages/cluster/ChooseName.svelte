<!-- Begins a replacement. It changes nothing in the cluster. -->
<script lang="ts">
  import { untrack } from 'svelte';

  import { type ClusterStatus, type MemberRow } from '../../lib/cluster';
  import { fullName } from '../../lib/replacement';
  import { change } from '../../lib/route.svelte';
  import { t } from '../../lib/words.svelte';
  import Dialog from '../../parts/Dialog.svelte';

  const { status, member, onclose }: { status: ClusterStatus; member: MemberRow; onclose: () => void } =
    $props();
  let typed = $state(untrack(() => member.name));
  const name = $derived(fullName(typed));
  const hint = $derived.by(() => {
    if (!name) return 'invalid';
    if (name === member.name) return 'same';
    return status.members.some((one) => one.name === name) ? 'taken' : 'other';
  });
  const isValid = $derived(hint === 'same' || hint === 'other');

  function submit(event: SubmitEvent) {
    event.preventDefault();
    change({ replace: member.name, number: String(member.number), with: name });
    onclose();
  }
</script>

<Dialog title={t('replace.title', { name: member.name })} {onclose}>
  <form onsubmit={submit}>
    <p>{t('replace.about')}</p>
    <label>
      <span>{t('replace.name')}</span>
      <input
        bind:value={typed}
        aria-invalid={!isValid}
        autocomplete="off"
        autocapitalize="none"
        spellcheck="false"
      />
      <small aria-live="polite">{t(`replace.name.${hint}`)}</small>
    </label>
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class="primary" disabled={!isValid}>{t('replace.begin')}</button>
    </div>
  </form>
</Dialog>
