// When the element with the focus leaves the page, a browser gives the focus to nothing. A keyboard user would begin
// again at the top.

const openers = new WeakMap<Element, Element | null>();

export function showModal(dialog: HTMLDialogElement): void {
  openers.set(dialog, document.activeElement);
  dialog.showModal();
}

/** Moves a lost focus to what has opened its dialog, or else to the open dialog or the content. */
export function keepFocus(): void {
  let last: Element | undefined;
  addEventListener('focusin', ({ target }) => (last = target as Element));
  new MutationObserver(() => {
    if (!last || last.isConnected) return;
    const opener = openers.get(last.closest('dialog') ?? last);
    last = undefined;
    for (const next of [opener, ...document.querySelectorAll('dialog[open], #content')]) {
      if (document.activeElement === document.body)
        (next as HTMLElement | null)?.focus({ preventScroll: true });
    }
  }).observe(document, { subtree: true, childList: true });
}
