<!-- The certificates in the server's files, and when they expire. -->
<script lang="ts">
  import type { CertificateRow as Certificate } from '../lib/answers';
  import { get } from '../lib/api';
  import { exactTime, until } from '../lib/format';
  import { live } from '../lib/live.svelte';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Icon from './Icon.svelte';
  import Warnings from './Warnings.svelte';

  /** As long before the end as the server warns. */
  const SOON_MS = 14 * 86_400_000;
  let warnings = $state.raw<string[]>([]);
  const certificates = live((signal) =>
    get<Certificate[]>('/troika/certificates', signal, (texts) => (warnings = texts)),
  );
  const isDue = (expiry: number) => expiry - Date.now() < SOON_MS;
</script>

<section>
  <h2>{t('certificates')}</h2>
  <Failure error={certificates.error} />
  <Warnings {warnings} />
  {#if certificates.data?.length === 0}
    <p class="none">{t('certificates.none')}</p>
  {:else if certificates.data}
    <div class="scroll" {@attach scrollsByKeys}>
      <table>
        <thead>
          <tr>
            <th scope="col">{t('certificate')}</th>
            <th scope="col">{t('certificate.expires')}</th>
            <th scope="col">{t('certificate.issuer')}</th>
            <th scope="col">{t('certificate.file')}</th>
          </tr>
        </thead>
        <tbody>
          {#each certificates.data as { key, file, error, subject, issuer, expires_ms }, at (at)}
            <tr>
              <th scope="row">
                <span class="name">{subject ?? file}</span>
                <small>{t(`certificate.${key}`)}</small>
              </th>
              {#if expires_ms === undefined}
                <td colspan="2"><Icon name="warning" /> <span class="name">{error}</span></td>
              {:else}
                <td class={{ due: isDue(expires_ms) }} title={exactTime(expires_ms)}>
                  {#if isDue(expires_ms)}<Icon name="warning" />{/if}
                  {until(expires_ms)}
                </td>
                <td class="name">{issuer}</td>
              {/if}
              <td class="name">{file}</td>
            </tr>
          {/each}
        </tbody>
      </table>
    </div>
  {/if}
</section>

<style>
  .due {
    color: var(--bad);
    font-weight: 600;
  }
</style>
