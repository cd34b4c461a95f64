import { svelte } from '@sveltejs/vite-plugin-svelte';
import { defineConfig, type Plugin } from 'vite';

/** The broker that `npm run dev` shows. */
const broker = process.env.TROIKA ?? 'http://127.0.0.1:15672';

/** Leaves the keys out of the Chinese catalogue. Its type demands those of the English one. */
function shareKeys(): Plugin {
  return {
    name: 'share-keys',
    apply: 'build',
    enforce: 'post',
    async transform(code: string, id: string): Promise<string | null> {
      if (!id.endsWith('/words/zh.ts')) return null;
      const { zh }: { zh: Record<string, string> } = await import(
        `data:text/javascript,${encodeURIComponent(code)}`
      );
      const texts = Object.keys(zh)
        .sort()
        .map((key) => zh[key]);
      return `import { en } from './en';
        const texts = ${JSON.stringify(texts)};
        export const zh = Object.fromEntries(Object.keys(en).sort().map((key, i) => [key, texts[i]]));`;
    },
  };
}

export default defineConfig({
  plugins: [svelte(), shareKeys()],
  // The server may have the console below a prefix.
  base: './',
  server: { proxy: { '/api': { target: broker } } },
  build: {
    target: 'es2022',
    cssCodeSplit: false,
    modulePreload: false,
    rollupOptions: {
      preserveEntrySignatures: false,
      output: {
        // Browsers ask the server whether these have changed.
        entryFileNames: 'console.js',
        assetFileNames: 'console[extname]',
        // They keep these for ever.
        chunkFileNames: 'chunks/[name]-[hash].js',
        codeSplitting: {
          groups: [
            // The first load is one script.
            { name: 'console', tags: ['$initial'], priority: 1 },
            // One request for the small parts that several pages share.
            { name: 'shared', minShareCount: 3 },
          ],
        },
      },
    },
  },
});
