import { mount } from 'svelte';

import App from './App.svelte';
import './console.css';
import { keepPrintable } from './lib/printable';
import { loadLanguage } from './lib/words.svelte';

keepPrintable();
void loadLanguage().then(() => mount(App, { target: document.getElementById('console')! }));
