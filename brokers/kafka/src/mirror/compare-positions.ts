import type { Topic } from '@robustmq/core';
import { sleep } from '@robustmq/core/internal/runtime';
import type { CommittedOffset } from '../groups/records.ts';
import { reasonOf } from './errors.ts';
import type { Finding } from './findings.ts';
import { type CopiedGroup, type PositionsOptions, PositionsRound } from './groups.ts';
import { LocalGroups, positionKey } from './local-groups.ts';
import { SourceGroups, type SourcePosition } from './source-groups.ts';

/** How long a comparison waits for the records that a position at the source has passed. */
const CATCH_UP_MS = 3000;
const POLL_MS = 50;
const MAX_NAMED_GROUPS = 20;
const LEAVE_OUT = "leave the group out of the source's setting groups";

type Verdict = readonly [kind: Finding['kind'], why: string];

/** Copies the positions, and compares the source's with those that the coordinators then have. Never rejects. */
export async function comparePositions(options: PositionsOptions, topics: readonly Topic[]): Promise<Finding[]> {
  const check = 'positions';
  if (options.config.groups.length === 0)
    return [{ check, kind: 'note', message: "no positions are copied, because the source's setting groups is empty" }];
  // in a stopped mirror, the source's offsets may stand for other records
  const followed = topics.filter(({ mirror }) => mirror?.stop === undefined);
  const message = 'positions are not copied while the mirror is stopped';
  const stopped = topics.flatMap(({ name, mirror }): Finding[] =>
    mirror?.stop ? [{ check, kind: 'unknown', topic: name, message }] : [],
  );
  if (followed.length === 0) return stopped;
  try {
    const first = await new Comparison(options).run(followed);
    const { hasGrown, stalled } = await first.waitForRecords();
    const last = hasGrown ? await new Comparison(options, stalled).run(followed) : first;
    return [...stopped, ...last.findings()];
  } catch (error) {
    return [...stopped, { check, kind: 'unknown', message: reasonOf(error) }];
  }
}

class Comparison {
  readonly #options: PositionsOptions;
  /** In the second pass: the keys of the partitions that were waited for, and received no records. */
  readonly #stalled: ReadonlySet<string> | undefined;
  /** Of those with the same group, topic and reason, only the first is kept. */
  readonly #findings = new Map<string, { readonly first: Omit<Finding, 'check'>; readonly count: number }>();
  /** By partition: the furthest position that was capped at our end. */
  readonly #capped = new Map<string, SourcePosition & { readonly end: number }>();

  constructor(options: PositionsOptions, stalled?: ReadonlySet<string>) {
    this.#options = options;
    this.#stalled = stalled;
  }

  async run(topics: readonly Topic[]): Promise<this> {
    const source = await SourceGroups.list(this.#options, topics);
    const round = new PositionsRound(this.#options, source);
    await round.run(topics, (copied) => this.#compare(copied, round.local));
    for (const { error, ...about } of source.failures)
      this.#add({ ...about, kind: 'unknown', message: reasonOf(error) });
    const leftOut = [...source.listed.values()].filter(({ groupId }) => !source.isCopied(groupId));
    for (const { groupId: group, protocolType } of leftOut.slice(0, MAX_NAMED_GROUPS)) {
      const why = protocolType === 'share' ? 'it is a share group' : "the source's setting groups leaves it out";
      this.#add({ kind: 'note', group, message: `the group ${group} is not copied, because ${why}` });
    }
    if (leftOut.length > MAX_NAMED_GROUPS)
      this.#add({ kind: 'note', message: `other groups that are not copied: ${leftOut.length - MAX_NAMED_GROUPS}` });
    return this;
  }

  findings(): Finding[] {
    return [...this.#findings.values()].map(({ first, count }) => ({
      check: 'positions',
      ...first,
      ...(count > 1 && first.kind !== 'unknown' && { message: `${first.message} (${count} partitions)` }),
    }));
  }

  /** Waits briefly until our ends reach the capped positions. */
  async waitForRecords(): Promise<{ readonly hasGrown: boolean; readonly stalled: ReadonlySet<string> }> {
    const { clock, config } = this.#options;
    const local = new LocalGroups(this.#options);
    const deadline = clock.monotonic() + Math.min(CATCH_UP_MS, config.timeoutMs);
    const stalled = new Set(this.#capped.keys());
    const waits = [...this.#capped].map(async ([key, { topic, partition, offset, end: before }]) => {
      for (let end = before; end < offset && topic.mirror?.state === 'following' && clock.monotonic() < deadline;) {
        await sleep({ clock }, POLL_MS);
        end = await local.endOf(topic, partition);
        if (end > before) stalled.delete(key);
      }
    });
    await Promise.allSettled(waits);
    return { hasGrown: stalled.size < this.#capped.size, stalled };
  }

  async #compare({ group, positions, deleted, consumed }: CopiedGroup, local: LocalGroups): Promise<void> {
    const stored = await local.positionsOf(group);
    const add = ([kind, why]: Verdict, topic: string | undefined, partition: number, there?: number, here?: number) => {
      const offsets = `${there ?? 'none'} at the source and ${here ?? 'none'} here`;
      const message = `the position of the group ${group} in partition ${partition} is ${offsets}: ${why}`;
      this.#add({ kind, topic, group, message }, why);
    };
    for (const there of positions) {
      const key = positionKey(there.topic.id, there.partition);
      const here = stored.get(key)?.committed;
      const verdict = this.#judge(there, here, consumed.has(key));
      if (verdict !== undefined) add(verdict, there.topic.name, there.partition, there.offset, here?.offset);
    }
    for (const { topicId, partition } of deleted) {
      const here = stored.get(positionKey(topicId, partition))?.committed;
      if (here?.isCopy) add(['note', 'the source has deleted it'], here.topic, partition, undefined, here.offset);
    }
  }

  #judge(there: SourcePosition, here: CommittedOffset | undefined, isConsumed: boolean): Verdict | undefined {
    if (here === undefined) return ['different', 'it could not be copied. See robust-server mirror status'];
    if (here.offset === there.offset) return isConsumed ? ['note', 'the partition is consumed here'] : undefined;
    const isSeen = here?.sourceOffset === there.offset;
    if (isConsumed || !here.isCopy) {
      if (isSeen && here.conflict === undefined) return ['note', 'the partition is consumed here'];
      const fix = isConsumed ? 'Stop its consumers on one side' : 'Reset it here to the right offset';
      return ['different', `the group has consumed on both sides. ${fix}, or ${LEAVE_OUT}`];
    }
    const whileLive = this.#options.requireStable ? 'different' : 'note';
    // another node has copied it meanwhile
    if (here.sourceOffset !== undefined && !isSeen) return [whileLive, 'it is still moving at the source'];
    const key = positionKey(there.topic.id, there.partition);
    if (there.offset > (this.#capped.get(key)?.offset ?? -1)) this.#capped.set(key, { ...there, end: here.offset });
    if (this.#stalled?.has(key) === false) return [whileLive, 'the records in between are being copied'];
    return [
      'different',
      `the mirror ends there. If the source does too, reset the position at the source, or ${LEAVE_OUT}`,
    ];
  }

  #add(finding: Omit<Finding, 'check'>, reason: string = finding.message): void {
    const key = JSON.stringify([finding.group, finding.topic, reason]);
    const { first = finding, count = 0 } = this.#findings.get(key) ?? {};
    this.#findings.set(key, { first, count: count + 1 });
  }
}
