<!-- Where would this message go, and why not elsewhere? -->
<script lang="ts">
  import type { Page } from '../lib/listing';
  import { Action } from '../lib/action.svelte';
  import { get, path } from '../lib/api';
  import { explain, type Explanation } from '../lib/messages';
  import { live } from '../lib/live.svelte';
  import type { Exchange, Queue } from '../lib/objects';
  import { exchangeName } from '../lib/objects';
  import { type Pair, readPairs } from '../lib/pairs';
  import { change, route, to } from '../lib/route.svelte';
  import { session } from '../lib/session.svelte';
  import { t, translated } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Icon from './Icon.svelte';
  import KindMark from './KindMark.svelte';
  import Pairs from './Pairs.svelte';

  const { vhosts }: { vhosts: string[] } = $props();
  const given = (name: string) => route.query.get(name) ?? '';
  const asked = $state({
    vhost: given('vhost') || '/',
    exchange: given('exchange'),
    key: given('key'),
    user: given('user'),
    expected: given('expected'),
    selector: given('selector'),
  });
  let headers = $state.raw<Pair[]>([]);
  let answer = $state.raw<Explanation | undefined>();
  const asking = new Action();

  const exchanges = live((signal) =>
    get<Exchange[]>(`/exchanges${path(asked.vhost)}?columns=name,type`, signal),
  );
  const queues = live((signal) =>
    get<Page<Queue>>(
      `/queues${path(asked.vhost)}?columns=name&page=1&page_size=100&name=${encodeURIComponent(asked.expected)}`,
      signal,
    ),
  );

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    change({ ...asked });
    const { vhost, exchange, key, user, expected, selector } = asked;
    await asking.run(async () => {
      answer = await explain({
        vhost,
        destination: exchange,
        key,
        headers: readPairs(headers),
        ...(user && { user }),
        ...(expected && { expected }),
        ...(selector && { selector }),
      });
    });
  }
</script>

<form onsubmit={submit}>
  <div class="fields">
    {#if vhosts.length > 1}
      <label>
        <span>{t('vhost')}</span>
        <select bind:value={asked.vhost}>
          {#each vhosts as name (name)}<option value={name}>{name}</option>{/each}
        </select>
      </label>
    {/if}
    <label>
      <span>{t('explain.exchange')}</span>
      <input
        bind:value={asked.exchange}
        list="exchanges"
        placeholder={t('exchange.default')}
        spellcheck="false"
      />
      <datalist id="exchanges">
        {#each exchanges.data ?? [] as { name, type } (name)}<option value={name}>{type}</option>{/each}
      </datalist>
    </label>
    <label><span>{t('explain.key')}</span><input bind:value={asked.key} spellcheck="false" /></label>
    <label>
      <span>{t('explain.expected')}</span>
      <input bind:value={asked.expected} list="expected" placeholder={t('optional')} spellcheck="false" />
      <datalist id="expected">
        {#each queues.data?.items ?? [] as { name } (name)}<option value={name}></option>{/each}
      </datalist>
    </label>
    <label>
      <span>{t('explain.selector')}</span>
      <input bind:value={asked.selector} placeholder={t('optional')} spellcheck="false" />
    </label>
    {#if session.isAdministrator}
      <label>
        <span>{t('explain.user')}</span><input
          bind:value={asked.user}
          placeholder={t('optional')}
          spellcheck="false"
        />
      </label>
    {/if}
    <button class="primary" disabled={asking.isRunning}>{t('explain')}</button>
  </div>
  <details>
    <summary>{t('headers')}</summary>
    <Pairs label={t('headers')} bind:pairs={headers} />
  </details>
</form>

<Failure error={asking.error} />
{#if answer}
  <div class="answer" aria-live="polite">
    {#each answer.refused as refusal, at (at)}
      <p class="refused"><Icon name="warning" /> {translated(refusal.text)}</p>
    {/each}
    <div class="halves">
      <section class="panel">
        <h2>
          {answer.queue_count + answer.topics.length === 0
            ? t('explain.nowhere')
            : t('explain.reaches', { count: answer.queue_count + answer.topics.length })}
        </h2>
        <ul class="plain">
          {#each answer.queues as queue (queue.name)}
            <li class="place">
              <KindMark kind="queue" />
              <div>
                <a class="name" href={to(['queues', asked.vhost, queue.name])}>{queue.name}</a>
                {#each queue.notes as note, at (at)}<small>{translated(note.text)}</small>{/each}
              </div>
            </li>
          {/each}
          {#each answer.topics as topic (topic.name)}
            <li class="place">
              <KindMark kind="topic" />
              <div>
                <a class="name" href={to(['topics', asked.vhost, topic.name])}>{topic.name}</a>
                {#each topic.groups as group (group.name)}
                  <small>
                    <span class="name">{group.name}</span>:
                    {t(group.receives ? 'explain.group.receives' : 'explain.group.skips', {
                      expression: group.expression,
                    })}
                  </small>
                {/each}
              </div>
            </li>
          {/each}
        </ul>
        {#if answer.selector_matches !== null}
          <p>{t(answer.selector_matches ? 'explain.selected' : 'explain.not_selected')}</p>
        {/if}
      </section>

      {#if answer.expected && !answer.expected.is_reached}
        <section class="panel missed">
          <h2>{t('explain.missed', { name: answer.expected.queue })}</h2>
          {#if answer.expected.bindings.length === 0}<p>{t('explain.unbound')}</p>{/if}
          <ul class="plain">
            {#each answer.expected.bindings as { source, key, reason }, at (at)}
              <li>
                <span class="name">{exchangeName(source)}</span> →
                <code class="name">{key || t('binding.any')}</code>:
                {t(`mismatch.${reason!}`)}
              </li>
            {/each}
          </ul>
        </section>
      {/if}

      <section class="panel">
        <h2>{t('explain.path')}</h2>
        <ol class="plain">
          {#each answer.exchanges as exchange (exchange.name)}
            <li class="place">
              <KindMark kind="exchange" />
              <div>
                <a class="name" href={to(['exchanges', asked.vhost, exchangeName(exchange.name)])}>
                  {exchange.name || t('exchange.default')}
                </a>
                ({exchange.type})
                <small>
                  {t('explain.matching', { count: exchange.matching_count, all: exchange.bindings })}
                  {#if exchange.is_duplicate}· {t('explain.duplicate')}{/if}
                  {#if exchange.hold_ms}· {t('explain.held', { count: exchange.hold_ms })}{/if}
                  {#if exchange.alternate}· {t('explain.alternate')}
                    <span class="name">{exchange.alternate}</span>{/if}
                </small>
                {#if exchange.others.length > 0}
                  <details>
                    <summary>{t('explain.others')}</summary>
                    <ul class="plain">
                      {#each exchange.others as { target, key, reason }, at (at)}
                        <li>
                          <code class="name">{key || t('binding.any')}</code> →
                          <span class="name">{target}</span>:
                          {t(`mismatch.${reason!}`)}
                        </li>
                      {/each}
                    </ul>
                  </details>
                {/if}
              </div>
            </li>
          {/each}
        </ol>
      </section>
    </div>
  </div>
{/if}

<style>
  .fields {
    display: grid;
    grid-template-columns: repeat(auto-fill, minmax(13rem, 1fr));
    gap: 0 1rem;
  }
  details {
    margin-bottom: 0.9rem;
  }
  summary {
    margin-bottom: 0.5rem;
    cursor: pointer;
  }
  form > details {
    max-width: 32rem;
  }
  .fields button {
    align-self: end;
    justify-self: start;
    margin-bottom: 0.9rem;
  }
  .answer {
    margin-top: 1.5rem;
  }
  .place {
    display: flex;
    align-items: start;
    gap: 0.5rem;
  }
  .place a:not(:hover) {
    color: var(--ink);
    font-weight: 600;
    text-decoration: none;
  }
  .missed {
    border-color: color-mix(in srgb, var(--warning) 45%, transparent);
    background: var(--warning-ground);
  }
  .place details {
    margin: 0.3rem 0 0;
  }
  .refused {
    color: var(--bad);
    font-weight: 600;
  }
</style>
