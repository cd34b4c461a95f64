<!-- A first message without a program: the queue is that of the programs on the page. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { path, request } from '../lib/api';
  import { rightIn } from '../lib/rights';
  import { go } from '../lib/route.svelte';
  import { t } from '../lib/words.svelte';
  import Failure from './Failure.svelte';
  import Icon from './Icon.svelte';

  const [VHOST, QUEUE] = ['/', 'hello'];
  const mayDeclare = rightIn('configure');
  const action = new Action();

  async function send() {
    const message = {
      routing_key: QUEUE,
      payload: 'Hello!',
      payload_encoding: 'string',
      properties: { delivery_mode: 2, content_type: 'text/plain' },
    };
    const isDone = await action.run(async () => {
      await request('PUT', `/queues${path(VHOST, QUEUE)}`, { durable: true });
      await request('POST', `/exchanges${path(VHOST, 'amq.default', 'publish')}`, message);
    });
    if (isDone) go(['messages'], { vhost: VHOST, queue: QUEUE });
  }
</script>

{#if mayDeclare(VHOST)}
  <section>
    <h2>{t('start.test')}</h2>
    <p>{t('start.test.about', { queue: QUEUE })}</p>
    <Failure error={action.error} />
    <button onclick={send} disabled={action.isRunning}><Icon name="message" /> {t('start.test.send')}</button>
  </section>
{/if}
