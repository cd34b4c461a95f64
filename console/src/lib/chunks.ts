// Files of the console that are loaded when they are needed. Their names contain a hash of their content,
// so a page that has been open since before an upgrade gets a file that fits it, or none.

/** Such as `() => import('./Part.svelte')`. */
export type Load<T> = () => Promise<{ default: T }>;
