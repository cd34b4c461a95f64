/** On a phone, a row is a card, whose cells show the heading of their column. */
function labelCells(region: HTMLElement): void {
  const table = region.querySelector('table');
  const headings = [...(table?.tHead?.rows[0]?.cells ?? [])];
  const labels = headings.map((cell) => (cell.querySelector('.hidden') ? '' : cell.textContent.trim()));
  for (const row of table?.tBodies[0]?.rows ?? []) {
    for (const cell of row.cells) cell.dataset.label = (cell.colSpan === 1 && labels[cell.cellIndex]) || '';
  }
}

/**
 * Makes a region a stop of the Tab key while it is wider or taller than its room, so that keys can scroll it. It also
 * labels the cells of its table.
 */
export function scrollsByKeys(region: HTMLElement): () => void {
  const observer = new ResizeObserver(() => {
    const overflows = region.scrollWidth > region.clientWidth || region.scrollHeight > region.clientHeight;
    if (overflows) region.tabIndex = 0;
    else region.removeAttribute('tabindex');
  });
  for (const element of [region, ...region.children]) observer.observe(element);
  const changes = new MutationObserver(() => labelCells(region));
  changes.observe(region, { subtree: true, childList: true, characterData: true });
  labelCells(region);
  return () => [observer, changes].forEach((one) => one.disconnect());
}
