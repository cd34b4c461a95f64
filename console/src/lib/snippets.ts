// Programs for the usual clients.

import text from './snippets.txt?raw';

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

export const SNIPPETS: readonly Snippet[] = text.split('\n== ').slice(1).map(parse);

/** The protocols in the order in which they are offered. */
export const SNIPPET_PROTOCOLS = ['amqp', 'amqp10', 'mqtt', 'openwire', 'nameserver'] as const;
