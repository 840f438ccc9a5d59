import type { Topic } from '@robustmq/core';
import { Loop } from '@robustmq/core/internal/runtime';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import type { Comparer } from './compare/comparer.ts';
import { isResponsible, type MirrorContext } from './context.ts';

/** A round is followed by a pause of this multiple of its duration, since it reads whole topics. */
const PAUSE_FACTOR = 4;
const MAX_PAUSE_MS = 600_000;

/** Runs the comparisons that a `HoleWatch` has asked for, one topic at a time. */
export class KeyChecks {
  readonly #context: MirrorContext;
  readonly #comparer: Comparer;
  readonly #loop: Loop;
  #pausedUntil = Number.NEGATIVE_INFINITY;

  constructor(context: MirrorContext, { name, refreshIntervalMs }: SourceConfig, comparer: Comparer) {
    this.#context = context;
    this.#comparer = comparer;
    this.#loop = new Loop({
      ...context,
      name: 'mirror keys',
      intervalMs: refreshIntervalMs,
      round: () => this.#round(name),
    });
    this.#loop.start(refreshIntervalMs);
  }

  close(): void {
    void this.#loop.stop();
  }

  async #round(source: string): Promise<void> {
    const { storage, clock } = this.#context;
    const began = clock.monotonic();
    if (began < this.#pausedUntil) return;
    const due = [...storage.topics()].filter(
      ({ mirror }) =>
        mirror?.source === source && mirror.state === 'following' && (mirror.keyCheck ?? 'failed') !== 'failed',
    );
    for (const topic of due) if (isResponsible(this.#context, [topic])) await this.#check(topic);
    this.#pausedUntil = clock.monotonic() + Math.min(PAUSE_FACTOR * (clock.monotonic() - began), MAX_PAUSE_MS);
  }

  /** A follower that meets another hole meanwhile makes the check due again. */
  async #check(topic: Topic): Promise<void> {
    const { mirrors } = this.#context;
    await mirrors.setKeyCheck(topic, ['due'], 'running');
    const [compared] = await this.#comparer.compare({ topics: [topic.name] }, 'keys');
    if (compared === undefined) return;
    if (compared.shards.get(topic.name)?.some(({ difference }) => difference))
      await mirrors.setKeyCheck(topic, ['running'], 'failed');
    else if (!compared.findings.some(({ kind, check }) => kind === 'unknown' || check === 'topics'))
      await mirrors.setKeyCheck(topic, ['running'], undefined);
  }
}
