<!-- Asks before something is lost or duplicated. -->
<script lang="ts">
  import { Action } from '../lib/action.svelte';
  import { notify } from '../lib/notices.svelte';
  import { t } from '../lib/words.svelte';
  import Dialog from './Dialog.svelte';
  import Failure from './Failure.svelte';
  import TypedName from './TypedName.svelte';

  interface Props {
    title: string;
    vhost?: string | undefined;
    /** What will be lost, or what else follows. */
    loss: string;
    /** What follows in detail. */
    points?: string[];
    /** The user must type it: for what cannot be made again. */
    name?: string;
    /** Nothing confirmed is lost, so the button is no warning. */
    isHarmless?: boolean;
    /** The label of the button. */
    verb: string;
    /** Without it, `run` tells the user. */
    done?: string;
    run: () => Promise<unknown>;
    ondone?: () => void;
    onclose: () => void;
  }
  const {
    title,
    vhost,
    loss,
    points = [],
    name,
    isHarmless,
    verb,
    done,
    run,
    ondone,
    onclose,
  }: Props = $props();
  const action = new Action();
  let isConfirmed = $state(name === undefined);

  async function submit(event: SubmitEvent) {
    event.preventDefault();
    if (!(await action.run(run))) return;
    if (done) notify(done);
    onclose();
    ondone?.();
  }
</script>

<Dialog {title} {vhost} {onclose}>
  <form onsubmit={submit}>
    <p>{loss}</p>
    {#if points.length > 0}
      <ul>
        {#each points as point (point)}<li class="name">{point}</li>{/each}
      </ul>
    {/if}
    <Failure error={action.error} />
    {#if name !== undefined}<TypedName {name} bind:isConfirmed />{/if}
    <div class="buttons">
      <button type="button" onclick={onclose}>{t('cancel')}</button>
      <button class={isHarmless ? 'primary' : 'danger'} disabled={!isConfirmed || action.isRunning}>
        {verb}
      </button>
    </div>
  </form>
</Dialog>
