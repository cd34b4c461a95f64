// Programs for the usual clients.

import url from './snippets.txt?url';

export interface Snippet {
  /** The protocol of its listener, or `amqp10`. */
  protocol: string;
  label: string;
  /** How the client is installed. */
  install: string;
  /** `HOST` and `PORT` are replaced. */
  code: string;
}

function parse(section: string): Snippet {
  const [title = '', ...lines] = section.trimEnd().split('\n');
  const [protocol = '', label = '', install = ''] = title.split(' | ');
  return { protocol, label, install, code: lines.join('\n') };
}

/** They are a file of their own, so that other pages do not load them. */
export async function loadSnippets(): Promise<Snippet[]> {
  const response = await fetch(url);
  if (!response.ok) throw new Error(response.statusText);
  return (await response.text()).split('\n== ').slice(1).map(parse);
}

/** The protocols in the order in which they are offered. */
export const SNIPPET_PROTOCOLS = ['amqp', 'amqp10', 'mqtt', 'stream', 'openwire', 'nameserver'] as const;
