import { mount } from 'svelte';

import App from './App.svelte';
import './console.css';
import { keepFocus } from './lib/focus';
import { keepPrintable } from './lib/printable';
import { loadLanguage } from './lib/words.svelte';

keepPrintable();
keepFocus();
void loadLanguage().then(() => mount(App, { target: document.getElementById('console')! }));
