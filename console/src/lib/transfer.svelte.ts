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
  isFinished = $state(false);
  #isStopped = false;

  /** `rate` limits the messages per second. */
  async run(
    selection: Selection,
    rate: number | undefined,
    send: (selection: Selection, limit: number) => Promise<Transferred>,
  ): Promise<void> {
    this.done = 0;
    this.skipped = 0;
    this.missingQueues = [];
    this.staying = [];
    this.temporaryQueues = [];
    this.#isStopped = false;
    this.isFinished = false;
    const limit = Math.min(rate || BATCH, BATCH);
    let rest = selection;
    await this.action.run(async () => {
      while (!this.#isStopped) {
        const begun = Date.now();
        const result = await send(rest, limit);
        const { messages, skipped = 0, until_ms, after, missing_queues = [], staying = [] } = result;
        this.done += messages;
        this.skipped += skipped;
        this.missingQueues = [...new Set([...this.missingQueues, ...missing_queues])];
        const known = new Map([...this.staying, ...staying].map((reason) => [reason.text, reason]));
        this.staying = [...known.values()];
        const lost = (result.temporary_targets ?? []).map(({ queue }) => queue);
        this.temporaryQueues = [...new Set([...this.temporaryQueues, ...lost])];
        if (messages < limit) break;
        // Messages that come back meanwhile are not moved again, and neither are dead letters of
        // RocketMQ, which stay in their topic.
        rest = { ...selection, until_ms, after: after ?? undefined };
        if (rate) await pause((limit / rate) * 1000 - (Date.now() - begun));
      }
      this.isFinished = true;
    });
  }

  stop(): void {
    this.#isStopped = true;
  }
}

function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, Math.max(ms, 0)));
}
