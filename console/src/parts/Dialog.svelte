<!-- A window above the page. It exists only while it is open. -->
<script lang="ts">
  import type { Snippet } from 'svelte';

  import { showModal } from '../lib/focus';
  import { t } from '../lib/words.svelte';
  import Icon from './Icon.svelte';

  interface Props {
    title: string;
    onclose: () => void;
    children: Snippet;
    isWide?: boolean;
    /** That of the object, because another one may have the same name. */
    vhost?: string | undefined;
  }
  const { title, onclose, children, isWide = false, vhost }: Props = $props();
  const id = $props.id();

  function open(dialog: HTMLDialogElement) {
    showModal(dialog);
    dialog.querySelector<HTMLElement>('input, textarea, select')?.focus();
  }
</script>

<dialog class={{ wide: isWide }} aria-labelledby={id} {onclose} {@attach open}>
  <header>
    <h2 {id}>{title}</h2>
    <form method="dialog">
      <button class="quiet icon-only" aria-label={t('close')}><Icon name="close" /></button>
    </form>
  </header>
  {#if vhost !== undefined}<p class="none">{t('vhost')} <strong class="name">{vhost}</strong></p>{/if}
  {@render children()}
</dialog>

<style>
  dialog {
    width: min(32rem, calc(100vw - 2rem));
    max-height: calc(100dvh - 2rem);
    padding: 1.25rem 1.5rem 1.5rem;
    border: 1px solid var(--line-strong);
    border-radius: 10px;
    background: var(--surface);
    color: var(--ink);
    box-shadow: 0 24px 60px rgb(0 0 0 / 0.28);
  }
  dialog.wide {
    width: min(56rem, calc(100vw - 2rem));
  }
  dialog::backdrop {
    background: rgb(8 14 11 / 0.5);
  }
  header {
    display: flex;
    align-items: start;
    justify-content: space-between;
    gap: 1rem;
    margin-bottom: 1rem;
  }
  h2 {
    margin: 0.25rem 0 0;
  }
</style>
