<!-- When the last memory and disk alarms began and ended. -->
<script lang="ts">
  import type { AlarmRow } from '../lib/answers';
  import { now } from '../lib/clock';
  import { duration, exactTime } from '../lib/format';
  import { scrollsByKeys } from '../lib/scrolling';
  import { t } from '../lib/words.svelte';

  const { rows }: { rows: AlarmRow[] } = $props();
  const hasNodes = $derived(rows.some(({ node }) => node));
</script>

<section>
  <h2>{t('alarms')}</h2>
  <div class="scroll" {@attach scrollsByKeys}>
    <table>
      <thead>
        <tr>
          <th scope="col">{t('alarms.kind')}</th>
          {#if hasNodes}<th scope="col">{t('alarms.node')}</th>{/if}
          <th scope="col">{t('alarms.began')}</th>
          <th scope="col">{t('alarms.ended')}</th>
          <th scope="col" class="number">{t('alarms.duration')}</th>
        </tr>
      </thead>
      <tbody>
        {#each rows as { resource, node, began_ms, ended_ms }, at (at)}
          <tr>
            <th scope="row">{t(`member.alarm.${resource}`)}</th>
            {#if hasNodes}<td class="name">{node}</td>{/if}
            <td>{exactTime(began_ms)}</td>
            <td>{ended_ms == null ? t('alarms.lasts') : exactTime(ended_ms)}</td>
            <td class="number">{duration(Math.max((ended_ms ?? now()) - began_ms, 0))}</td>
          </tr>
        {/each}
      </tbody>
    </table>
  </div>
</section>
