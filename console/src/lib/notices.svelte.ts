// Short notes about what has been done.

const SHOWN_MS = 5000;

interface Notice {
  id: number;
  text: string;
  /** Only of one that stays until the user closes it. */
  close?: () => void;
}

let last = 0;
let current = $state.raw<Notice[]>([]);

export function notices(): Notice[] {
  return current;
}

const remove = (id: number) => void (current = current.filter((notice) => notice.id !== id));

export function notify(text: string): void {
  const id = ++last;
  current = [...current, { id, text }];
  setTimeout(() => remove(id), SHOWN_MS);
}

export function notifyUntilClosed(text: string): void {
  const id = ++last;
  current = [...current, { id, text, close: () => remove(id) }];
}
