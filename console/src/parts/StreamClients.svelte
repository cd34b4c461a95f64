<!-- The publishers and consumers of the stream protocol, and what they have stored. Empty tables are left out. -->
<script lang="ts">
  import type { StreamConsumerRow, StreamPublisherRow, StreamTrackingRow } from '../lib/answers';
  import { count } from '../lib/format';
  import { to } from '../lib/route.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t, type Word } from '../lib/words.svelte';

  interface Props {
    publishers?: StreamPublisherRow[];
    consumers?: StreamConsumerRow[];
    tracking?: StreamTrackingRow[];
    /** Each row names its stream, and not its client. */
    hasStreams?: boolean;
  }
  const { publishers = [], consumers = [], tracking = [], hasStreams = false }: Props = $props();

  type Row = { name: string; href?: string; texts: string[]; numbers: (number | null | undefined)[] };
  type Client = Pick<StreamPublisherRow, 'queue' | 'client' | 'connection_details'>;

  const owner: Word = $derived(hasStreams ? 'kind.stream' : 'client');
  const head = ({ queue, client, connection_details: { name } }: Client) =>
    hasStreams
      ? { name: queue.name, href: to(['queues', queue.vhost, queue.name]) }
      : { name: client || name, href: to(['connections', name]) };
  const stored = (type: string) =>
    tracking
      .filter((row) => row.type === type)
      .map(({ name, value, lag }) => ({
        name,
        texts: [],
        numbers: type === 'offset' ? [value, lag] : [value],
      }));
</script>

{#snippet table(title: Word, texts: Word[], numbers: Word[], rows: Row[])}
  {#if rows.length > 0}
    <section>
      <h2>{t(title)}</h2>
      <div class="scroll" {@attach scrollsByKeys}>
        <table>
          <thead>
            <tr>
              {#each texts as word (word)}<th scope="col">{t(word)}</th>{/each}
              {#each numbers as word (word)}<th scope="col" class="number">{t(word)}</th>{/each}
            </tr>
          </thead>
          <tbody>
            {#each rows as row, at (at)}
              <tr>
                <th scope="row" class="name">
                  {#if row.href}<a href={row.href}>{row.name}</a>{:else}{row.name}{/if}
                </th>
                {#each row.texts as text, at (at)}<td class="name">{text || '–'}</td>{/each}
                {#each row.numbers as number, at (at)}<td class="number">
                    {count(number ?? undefined)}
                  </td>{/each}
              </tr>
            {/each}
          </tbody>
        </table>
      </div>
    </section>
  {/if}
{/snippet}

{@render table(
  'stream.publishers',
  [owner, 'name'],
  ['published.total', 'stream.confirmed', 'stream.errored'],
  publishers.map((row) => ({
    ...head(row),
    texts: [row.reference],
    numbers: [row.published, row.confirmed, row.errored],
  })),
)}
{@render table(
  'stream.consumers',
  [owner, 'kind.group', 'state'],
  ['rocketmq.offset', 'lag', 'link.credit'],
  consumers.map((row) => ({
    ...head(row),
    texts: [row.group ?? '', t(row.active ? 'stream.active' : 'stream.waiting')],
    numbers: row.active ? [row.offset, row.offset_lag, row.credits] : [null, null, row.credits],
  })),
)}
{@render table('stream.stored', ['name'], ['rocketmq.offset', 'lag'], stored('offset'))}
{@render table('stream.sequences', ['name'], ['stream.sequence'], stored('writer'))}
