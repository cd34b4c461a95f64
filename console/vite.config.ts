import { svelte } from '@sveltejs/vite-plugin-svelte';
import { defineConfig } from 'vite';

/** The broker that `npm run dev` shows. */
const broker = process.env.TROIKA ?? 'http://127.0.0.1:15672';

export default defineConfig({
  plugins: [svelte()],
  // The server may have the console below a prefix.
  base: './',
  server: { proxy: { '/api': { target: broker } } },
  build: {
    target: 'es2022',
    cssCodeSplit: false,
    modulePreload: false,
    // The server embeds these names, and browsers ask it whether a file has changed.
    rollupOptions: {
      output: { entryFileNames: 'console.js', assetFileNames: 'console[extname]' },
    },
  },
});
