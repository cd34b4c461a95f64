<!-- The links of an AMQP 1.0 connection, by session. -->
<script lang="ts">
  import { get } from '../lib/api';
  import { count } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import type { Session } from '../lib/objects';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';

  const { url }: { url: string } = $props();
  const sessions = live((signal) => get<Session[]>(`${url}/sessions`, signal));
  const links = $derived(
    sessions.data?.flatMap(({ channel_number: session, incoming_links, outgoing_links }) => [
      ...incoming_links.map((link) => ({ ...link, session, sends: true, address: link.target_address })),
      ...outgoing_links.map((link) => ({ ...link, session, sends: false, address: link.source_address })),
    ]),
  );
</script>

<section>
  <h2>{t('connection.links')}</h2>
  {#if links?.length === 0}
    <p class="none">{t('connection.links.none')}</p>
  {:else if links}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('link.address')}</th>
            <th scope="col">{t('link.name')}</th>
            <th scope="col" class="number">{t('link.session')}</th>
            <th scope="col" class="number">{t('link.credit')}</th>
            <th scope="col" class="number">{t('link.deliveries')}</th>
          </tr>
        </thead>
        <tbody>
          {#each links as link, at (at)}
            <tr>
              <th scope="row">
                {t(link.sends ? 'link.sends' : 'link.receives')}
                <span class="name">{link.address ?? '–'}</span>
              </th>
              <td class="name">{link.link_name}</td>
              <td class="number">{link.session}</td>
              <td class="number">{count(link.credit)}</td>
              <td class="number">{count(link.delivery_count)}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  {/if}
</section>
