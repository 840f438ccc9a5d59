import { type Clock, isStorageError, type MetaEvent } from '@robustmq/core';
import { WatchHub } from '@robustmq/core/internal/meta';
import type { PublishedCommit } from '../raft/entries.ts';
import type { Change, Response } from './schema.ts';

/** Maximum duration of a poll. The response also serves as this member's heartbeat. */
const POLL_MS = 250;
const MAX_RESPONSE_BYTES: number = 1024 * 1024;
const NO_VALUE = new Uint8Array();

/** A member's recent commits, for nodes that poll for them. */
export class ChangeFeed {
  readonly #clock: Clock;
  readonly #hub = new WatchHub(0);
  #revision = 0;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  committed(commits: readonly PublishedCommit[]): void {
    for (const { revision, events } of commits) {
      if (revision <= this.#revision) continue; // a reopened member replays the tail of its log
      this.#revision = revision;
      this.#hub.publish(revision, events);
    }
  }

  skipTo(revision: number): void {
    if (revision <= this.#revision) return;
    this.#revision = revision;
    this.#hub.skipTo(revision);
  }

  async poll(after: number): Promise<Omit<Response<'Watch'>, 'status'>> {
    if (after === 0 && this.#revision > 0) return { changes: [], skippedTo: this.#revision };
    const over = new AbortController();
    const timer = this.#clock.timer(POLL_MS, () => over.abort());
    const changes: Change[] = [];
    let bytes = 0;
    try {
      for await (const events of this.#hub.watch({ prefix: '', from: after, signal: over.signal })) {
        const change = changeOf(events);
        changes.push(change);
        for (const { key, value } of change.events) bytes += key.length + value.length;
        if (change.revision === this.#revision || bytes >= MAX_RESPONSE_BYTES) break;
      }
      return { changes, skippedTo: 0 };
    } catch (error) {
      if (!isStorageError(error, 'META_COMPACTED')) throw error;
      return { changes: [], skippedTo: this.#revision };
    } finally {
      timer.cancel();
    }
  }
}

function changeOf(events: readonly MetaEvent[]): Change {
  return {
    revision: events[0]?.revision ?? 0,
    events: events.map((event) => ({
      key: event.key,
      value: event.type === 'put' ? event.value : NO_VALUE,
      isDeleted: event.type === 'delete',
    })),
  };
}

export function eventsOf({ revision, events }: Change): MetaEvent[] {
  return events.map(({ key, value, isDeleted }) =>
    isDeleted ? { type: 'delete', key, revision } : { type: 'put', key, value, revision },
  );
}
