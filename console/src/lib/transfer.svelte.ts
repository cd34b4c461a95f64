// Moves, retries or deletes messages of a queue in small requests, so that it can be watched and
// stopped. Each request is complete in itself: if the page is closed, the rest stays where it is.

import { Action } from './action.svelte';
import type { Selection, Staying, Transferred } from './messages';

const BATCH = 1000;

export class Transfer {
  readonly action = new Action();
  done = $state(0);
  skipped = $state(0);
  missingQueues = $state.raw<string[]>([]);
  /** One for each reason and queue. */
  staying = $state.raw<Staying[]>([]);
  /** Queues that the server deletes by itself, with the moved messages. */
  temporaryQueues = $state.raw<string[]>([]);
  /** They wait for their next attempt, or for their dead-letter target, and were not deleted. */
  waiting = $state(0);
  /** A request got no answer, so more messages may be done than were counted. */
  isUncertain = $state(false);
  hasBegun = $state(false);
  isFinished = $state(false);
  #isStopped = false;
  /** The last message that the server has examined. */
  #after: string | undefined;

  /** Goes on where the last run has stopped. `rate` limits the messages per second. */
  async run(
    selection: Selection,
    rate: number | undefined,
    send: (selection: Selection, limit: number) => Promise<Transferred>,
  ): Promise<void> {
    this.#isStopped = false;
    this.hasBegun = true;
    const limit = Math.min(rate || BATCH, BATCH);
    await this.action.run(async () => {
      while (!this.#isStopped) {
        const begun = Date.now();
        const result = await send({ ...selection, after: this.#after }, limit);
        const { messages, skipped = 0, after, missing_queues = [], staying = [] } = result;
        this.done += messages;
        this.skipped += skipped;
        this.missingQueues = [...new Set([...this.missingQueues, ...missing_queues])];
        const known = new Map([...this.staying, ...staying].map((reason) => [reason.text, reason]));
        this.staying = [...known.values()];
        const lost = (result.temporary_targets ?? []).map(({ queue }) => queue);
        this.temporaryQueues = [...new Set([...this.temporaryQueues, ...lost])];
        this.waiting += result.waiting ?? 0;
        // Dead letters of RocketMQ stay in their topic, and must not be sent twice.
        this.#after = after ?? undefined;
        this.isFinished = messages < limit;
        if (this.isFinished) break;
        if (rate) await pause((limit / rate) * 1000 - (Date.now() - begun));
      }
    });
    const status = this.action.error?.status;
    if (status === 0 || (status ?? 0) >= 500) this.isUncertain = true;
  }

  stop(): void {
    this.#isStopped = true;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.max(ms, 0)));
}
