<!-- Deletes an object that holds messages. It counts them again first, and asks once more if there are more. -->
<script lang="ts">
  import { MORE_MESSAGES, request, RequestError } from '../lib/api';
  import { notify } from '../lib/notices.svelte';
  import { t } from '../lib/words.svelte';
  import Confirm from './Confirm.svelte';

  interface Props {
    title: string;
    vhost?: string;
    name: string;
    url: string;
    loss: (messages: number) => string;
    /** What else is lost. */
    note?: string;
    count: () => Promise<number | null | undefined>;
    /** The server can refuse the deletion if the object has messages. */
    hasIfEmpty?: boolean;
    ondone: () => void;
    onclose: () => void;
  }
  const { url, loss, note = '', count, hasIfEmpty, ...confirm }: Props = $props();
  let shown = $state<number | null | undefined>();
  /** It happens only once, or an object that keeps growing could never be deleted. */
  let hasWarned = false;
  count().then(
    (counted) => (shown = counted),
    () => {},
  );

  async function run() {
    const seen = shown;
    const last = seen == null ? undefined : await count();
    shown = last;
    if (!hasWarned && (last ?? 0) > (seen ?? 0)) {
      hasWarned = true;
      throw new RequestError(409, MORE_MESSAGES, '');
    }
    const ifEmpty = hasIfEmpty && seen === 0;
    await request('DELETE', ifEmpty ? `${url}?if-empty=true` : url).catch((error: RequestError) => {
      // It has messages that no count has seen, such as those of an open transaction.
      if (ifEmpty && error.status === 400) shown = undefined;
      throw error;
    });
    notify(t(last ? 'deleted.with' : 'deleted', { name: confirm.name, count: last ?? 0 }));
  }
</script>

<Confirm
  {...confirm}
  loss="{shown == null ? t('delete.uncounted') : loss(shown)} {note}"
  verb={t('delete')}
  {run}
/>
