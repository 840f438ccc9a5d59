/** Treats deletions, trims and changes of the retention as mistakes, and copies their topics hours or days later. */
import { readAll } from '../../../../core/test/storage/harness.ts';
import { retained } from './checks.ts';
import { valueFor } from './ledger.ts';
import { DAY, HOUR, MINUTE } from './skipping-clock.ts';

const MAX_DELAY_MS = 5 * DAY;
/** A trim this soon after another is routine, and its snapshot is thinned out like any other. */
const ROUTINE_MS = 8 * HOUR;

export class Copies {
  readonly violations: string[] = [];
  readonly counts = { restores: 0, restoredRecords: 0 };
  readonly #world;
  readonly #trimmedAt = new Map();
  #pending = [];

  constructor(world: { cluster; backup; faults; ledger; say }) {
    this.#world = world;
  }

  /** Call it just before the mistake. `hasEffect` tells later whether there was one. */
  async note(topic, kind: string, hasEffect: () => boolean): Promise<void> {
    const { cluster, backup, faults } = this.#world;
    const [now, wall] = [cluster.clock.monotonic(), cluster.clock.wall()];
    const isRoutine = kind === 'trim' && now - (this.#trimmedAt.get(topic.id) ?? -Infinity) < ROUTINE_MS;
    if (kind === 'trim') this.#trimmedAt.set(topic.id, now);
    const { takenAt = 0, staleShards } = (await backup.row())?.newest ?? {};
    if (isRoutine || !faults.isCalm || staleShards > 0 || wall - takenAt > HOUR) return;
    // the cluster keeps a deleted topic up to its last record
    const until = kind === 'deletion' ? Number.POSITIVE_INFINITY : takenAt;
    const expected = topic.shards.map((shard) => retained(shard).filter(({ ackedAt }) => wall - now + ackedAt < until));
    const dueAt = now + cluster.random.next() * MAX_DELAY_MS;
    const { id, name, settings } = topic;
    this.#pending.push({ id, name, kind, takenAt, expected, dueAt, hasEffect, retentionMs: settings.retention.ms });
  }

  async step(): Promise<void> {
    const { cluster, faults } = this.#world;
    const now = cluster.clock.monotonic();
    const due = this.#pending.filter(({ dueAt }) => faults.isCalm && dueAt <= now);
    // an engine that was opened during an outage needs a few timers to notice its end, and a skip fires only one
    if (due.length > 0 && faults.outageMsSince(now - 6 * HOUR) > 0) await cluster.clock.advance(MINUTE);
    this.#pending = this.#pending.filter((one) => !due.includes(one));
    for (const mistake of due.filter(({ hasEffect }) => hasEffect()))
      await this.#restore(mistake).catch((error) => this.violations.push(`copy: ${mistake.name}: ${error.stack}`));
  }

  async #restore({ id, name, kind, takenAt, expected, retentionMs }): Promise<void> {
    const { cluster, backup, ledger, say } = this.#world;
    const { clock } = cluster;
    const { state, error, from, notes } = await (kind === 'deletion'
      ? backup.restoreTopic(id, { as: 'copy' })
      : backup.restoreTopic(name, { as: 'copy', at: takenAt }));
    say(`the ${kind} of ${name} is copied from ${from.snapshot ?? 'its shards'}`);
    if (state !== 'done') throw new Error(error.message);
    for (const [index, entries] of expected.entries()) {
      const found = new Set(await clock.run(readAll(cluster.shard('copy', index).shard)));
      // a snapshot may copy the restored topic, and then keeps its records like those of any other
      for (const entry of [...found].flatMap((text) => [...ledger.entriesInText(text)]))
        entry.restoredAt = clock.monotonic();
      // the others would have expired without the mistake
      const promised = entries.filter(({ sentAt }) => retentionMs < 0 || clock.monotonic() - sentAt < retentionMs);
      const missing = promised.find((entry) => !found.has(`${entry.offset}:${valueFor(entry)}`));
      if (missing) {
        const snapshots = `from ${from.snapshot}, for ${new Date(takenAt).toISOString()}: ${notes.join(' ')}`;
        this.violations.push(`copy: ${name}/${index} lacks offset ${missing.offset} after its ${kind}, ${snapshots}`);
        say(this.violations.at(-1));
      }
      this.counts.restoredRecords += promised.length;
    }
    this.counts.restores++;
    await clock.run(cluster.running[0].storage.deleteTopic('copy', { erase: true }));
  }
}
