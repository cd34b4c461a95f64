/** Makes a region a stop of the Tab key while it is wider or taller than its room, so that keys can scroll it. */
export function scrollsByKeys(region: HTMLElement): () => void {
  const observer = new ResizeObserver(() => {
    const overflows = region.scrollWidth > region.clientWidth || region.scrollHeight > region.clientHeight;
    if (overflows) region.tabIndex = 0;
    else region.removeAttribute('tabindex');
  });
  for (const element of [region, ...region.children]) observer.observe(element);
  return () => observer.disconnect();
}
