/**
 * The rows of disposable brokers in Meta. Admission writes `member/<id>` and `node/<id>` in one commit. Removal deletes
 * `member/<id>`, after which Meta refuses the broker's calls, and marks `node/<id>` as removed. The controller then
 * deletes the remaining rows, `node/<id>` last, so that an interrupted deletion is resumed.
 */
import { META_LIMITS, type Meta, type MetaGuard, type MetaMutation } from '../meta/port.ts';
import { type RowCodec, rowCodec } from '../meta/row.ts';
import { rowsOf } from '../meta/rows-of.ts';
import type { Random } from '../runtime/world.ts';
import { ANNOUNCEMENT } from './format.ts';
import { HEARTBEATS, NODES, type NodeRow, nodeCodec } from './rows.ts';

/** Disposable brokers have their own range of ids, which leaves the small ones to nodes that set `node.id`. */
export const FIRST_DISPOSABLE_ID = 1_000_000;
/** Kafka's broker ids are 32-bit integers. The margin is for the ids of nominal replicas, and of other nodes. */
export const LAST_DISPOSABLE_ID = 2_000_000_000;
export const DEFAULT_REMOVE_AFTER_MS = 300_000;
export const DISPOSABLE_IDS_KEY = 'cluster/disposable-ids';
/** The rows of Meta's own membership, which the package `meta` writes. */
export const MEMBER_PREFIX = 'member/';

export interface DisposableIds {
  /** No id from {@link FIRST_DISPOSABLE_ID} up to this one is assigned again. */
  readonly next: number;
  /** The number of disposable brokers that have ever joined. */
  readonly joined: number;
}

export const disposableIdsCodec: RowCodec<DisposableIds> = rowCodec('U', 1, ({ next, joined }) => {
  if (typeof next !== 'number' || typeof joined !== 'number') throw new Error('next or joined is missing');
  return { next, joined };
});

/** The counter, and a guard that fails once it has changed. */
export async function readDisposableIds(meta: Meta): Promise<DisposableIds & { readonly guard: MetaGuard }> {
  const found = await meta.get(DISPOSABLE_IDS_KEY);
  const ids = found ? disposableIdsCodec.decode(found.value, found.key) : { next: FIRST_DISPOSABLE_ID, joined: 0 };
  return { ...ids, guard: { key: DISPOSABLE_IDS_KEY, revision: found?.revision ?? 0 } };
}

/** Whether the counter has passed this id. If no node has it, it belonged to a disposable broker that was removed. */
export function isSpentId(id: number, { next }: Pick<DisposableIds, 'next'>): boolean {
  return id >= FIRST_DISPOSABLE_ID && id < next;
}

/** Whether the node was a disposable broker and has been removed. */
export async function wasDisposed(meta: Meta, node: number): Promise<boolean> {
  // read the counter first: it advances in the commit that writes the member row
  if (node < FIRST_DISPOSABLE_ID || !isSpentId(node, await readDisposableIds(meta))) return false;
  return (await meta.get(`${MEMBER_PREFIX}${node}`)) === undefined;
}

/** Skips `count` ids, since some may have been assigned that this Meta does not know about. */
export async function skipDisposableIds(meta: Meta, random: Random, count: number): Promise<void> {
  const { next, joined } = await readDisposableIds(meta);
  if (joined === 0) return;
  const value = disposableIdsCodec.encode({ next: next + count, joined });
  await meta.commit({ id: random.uuid(), puts: [{ key: DISPOSABLE_IDS_KEY, value }] });
}

/** The node row of a broker that has just been admitted. It lets the controller remove one that never starts. */
export function admittedNodeRow(node: number): NonNullable<MetaMutation['puts']>[number] {
  const row: NodeRow = { session: '', state: 'down', roles: ['broker'], isDisposable: true, ...ANNOUNCEMENT };
  return { key: `${NODES}${node}`, value: nodeCodec.encode(row) };
}

/** The disposable brokers that have started and are now down. Their rows only wait for removal. */
export async function endedDisposables(meta: Meta): Promise<Set<number>> {
  const ended = new Set<number>();
  for await (const { key, value } of rowsOf(meta, NODES)) {
    const { isDisposable, state, session } = nodeCodec.decode(value, key);
    if (isDisposable === true && state !== 'up' && session !== '') ended.add(Number(key.slice(NODES.length)));
  }
  return ended;
}

/**
 * Removes a disposable broker permanently.
 * @param isDue called with its current row; the broker stays if this returns false
 * @returns whether this call has removed it
 */
export async function removeDisposable(
  { meta, random }: { readonly meta: Meta; readonly random: Random },
  node: number,
  isDue: (row: NodeRow) => boolean = () => true,
): Promise<boolean> {
  const key = `${NODES}${node}`;
  for (;;) {
    const found = await meta.get(key);
    if (found === undefined) return false;
    const row = nodeCodec.decode(found.value, key);
    if (row.isDisposable !== true || row.state === 'removed' || !isDue(row)) return false;
    const result = await meta.commit({
      id: random.uuid(),
      guards: [{ key, revision: found.revision }],
      puts: [{ key, value: nodeCodec.encode({ session: row.session, state: 'removed', isDisposable: true }) }],
      deletes: [`${MEMBER_PREFIX}${node}`],
    });
    if (result.ok) return true;
  }
}

/** Deletes the rows of a removed broker. Engines that all nodes share delete theirs once `isGone` is true. */
export async function deleteRowsOf(
  { meta, random }: { readonly meta: Meta; readonly random: Random },
  node: number,
): Promise<void> {
  const keys: string[] = [];
  const addAll = async (prefix: string): Promise<void> => {
    for await (const { key } of rowsOf(meta, prefix)) keys.push(key);
  };
  await addAll(`drop/${node}/`);
  for await (const { key } of rowsOf(meta, 'instances/')) {
    if (!key.endsWith(`@${node}`)) continue;
    await addAll(`engines/${key.slice('instances/'.length)}/`);
    keys.push(key);
  }
  keys.push(`${MEMBER_PREFIX}${node}`, `${HEARTBEATS}${node}`, `${NODES}${node}`);
  while (keys.length > 0) await meta.commit({ id: random.uuid(), deletes: keys.splice(0, META_LIMITS.operations) });
}
