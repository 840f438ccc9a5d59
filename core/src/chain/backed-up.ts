/**
 * What scheduled backups expect of the stores to which they leave records. The schedule writes these rows before each
 * backup, so they apply on every node, whatever its configuration.
 *
 *     cluster/backed-up               how long backups are kept
 *     cluster/backed-up/<topic id>    the retentions that the kept backups know
 */
import { isDeepStrictEqual } from 'node:util';
import type { Meta } from '../meta/port.ts';
import { type MetaWriter, type Put, putAll } from '../meta/put-all.ts';
import { rowCodec } from '../meta/row.ts';
import { rowsOf } from '../meta/rows-of.ts';
import type { TopicSettings } from '../topic.ts';

const KEY = 'cluster/backed-up';

type Retention = TopicSettings['retention'];

export interface Keep {
  /** 0: deleted records are not kept. */
  readonly keepMs: number;
  /** The wall times of the latest attempt, and of the newest backup before it. */
  readonly triedAt: number;
  readonly newestAt: number;
}

export interface KnownRetention {
  readonly retention: Retention;
  /** The wall time from which backups know it. */
  readonly from: number;
  /** The wall time from which backups know another one, or have their own copy of the topic. */
  readonly until?: number;
}

// only `recordBackedUp` writes them
const keepCodec = rowCodec<Keep>('k', 1, (json) => json as unknown as Keep);
const topicCodec = rowCodec('r', 1, (json) => json as unknown as { readonly known: readonly KnownRetention[] });

export async function readKeep(meta: Meta): Promise<Keep | undefined> {
  const found = await meta.get(KEY);
  return found && keepCodec.decode(found.value, KEY);
}

/** Whether a backup from before `time` may still exist. The newest is kept for as long as later attempts fail. */
export function isStillKept(keep: Keep | undefined, time: number, now: number): boolean {
  const { keepMs = 0, triedAt = 0, newestAt = 0 } = keep ?? {};
  return keepMs > 0 && now < (newestAt > time ? time : triedAt) + keepMs;
}

/** Empty if no backup needs the topic's segments. */
export async function knownRetentions(meta: Meta, topicId: string, now: number): Promise<KnownRetention[]> {
  const found = await meta.get(`${KEY}/${topicId}`);
  if (found === undefined) return [];
  const keep = await readKeep(meta);
  return topicCodec.decode(found.value, found.key).known.filter(({ until = now }) => isStillKept(keep, until, now));
}

/** From now on, nothing is kept of a deleted topic. */
export async function forgetRetentions({ meta, random }: MetaWriter, topicId: string): Promise<void> {
  await meta.commit({ id: random.uuid(), deletes: [`${KEY}/${topicId}`] });
}

/** @param current by id, the topics whose records the next backup may leave to a store */
export async function recordBackedUp(
  writer: MetaWriter,
  keep: Keep,
  current: ReadonlyMap<string, Retention>,
): Promise<void> {
  const stored = new Map<string, readonly KnownRetention[]>([...current.keys()].map((id) => [id, []]));
  for await (const { key, value } of rowsOf(writer.meta, `${KEY}/`))
    stored.set(key.slice(KEY.length + 1), topicCodec.decode(value, key).known);
  const puts: Put[] = [{ key: KEY, value: keepCodec.encode(keep) }];
  for (const [id, before] of stored) {
    const [key, retention] = [`${KEY}/${id}`, current.get(id)];
    const same = before.find((one) => one.until === undefined && isDeepStrictEqual(one.retention, retention));
    const ended = before
      .filter((one) => one !== same)
      .map((one) => ({ until: keep.triedAt, ...one }))
      .filter(({ until }) => isStillKept(keep, until, keep.triedAt));
    const known = retention === undefined ? ended : [...ended, same ?? { retention, from: keep.triedAt }];
    if (known.length === 0) await writer.meta.commit({ id: writer.random.uuid(), deletes: [key] });
    else if (!isDeepStrictEqual(known, before)) puts.push({ key, value: topicCodec.encode({ known }) });
  }
  await putAll(writer, puts);
}
