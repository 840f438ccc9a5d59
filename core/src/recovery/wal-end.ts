/**
 * Nothing on a disk shows that it was restored from a block-level snapshot, or that its write-ahead log was truncated.
 * Meta therefore keeps a position that the log had made durable. A log that ends below it has lost records, and its
 * shards continue after an offset gap. A log never does so after a crash.
 */
import { rowCodec } from '../meta/row.ts';
import { Loop } from '../runtime/async/loop.ts';
import { isStorageError } from '../runtime/errors.ts';
import type { DirectoryMarker } from '../runtime/fs/directory-marker.ts';
import type { Logger } from '../runtime/world.ts';
import { addGaps, type GapWriter } from './restored-disk.ts';

/** What a node adds to the context of the engines in this repository. */
export interface WalEndContext {
  /** @param durableEnd the position below which the engine's log is durable; it never decreases, even in a restart */
  trackWalEnd?(durableEnd: () => number): void;
  /**
   * Like `markDirectory`, for an engine with replicas. The directory also counts as a copy if its log has lost records.
   */
  markWalDirectory?(dir: string, wal: { readonly incarnation: string; durableEnd(): number }): Promise<DirectoryMarker>;
}

interface WalEndOptions extends GapWriter {
  readonly logger: Logger;
  readonly node: number;
  readonly instance: { readonly name: string; readonly engine: { readonly incarnation: string } };
  /** Replaces the offset gaps, if other nodes have the lost records. */
  onLoss?(): Promise<void>;
  durableEnd(): number;
  /** False while the consumers' positions are in the same log, and so are lost together with its records. */
  isNeeded(): boolean;
}

/** The snapshots of all releases leave out this prefix. */
const WAL_ENDS = 'cluster/wal-ends/';
/** The loss of only this much of the newest log goes unnoticed. An idle log costs no commit. */
const INTERVAL_MS = 1000;

const codec = rowCodec('W', 1, ({ incarnation, end }) => {
  if (typeof incarnation !== 'string' || typeof end !== 'number') throw new Error('a field is missing');
  return { incarnation, end };
});

/** Must run before the instance is used. @returns a function that stops the updates */
export async function followWalEnd(options: WalEndOptions): Promise<() => void> {
  const { meta, random, clock, logger, node, instance, durableEnd, isNeeded } = options;
  const { incarnation } = instance.engine;
  const key = `${WAL_ENDS}${node}/${instance.name}`;
  const store = (end: number): Promise<unknown> =>
    meta.commit({ id: random.uuid(), puts: [{ key, value: codec.encode({ incarnation, end }) }] });
  let stored = durableEnd();
  const found = await meta.get(key);
  const known = found && codec.decode(found.value, key);
  if (known?.incarnation === incarnation && known.end > stored) {
    if (options.onLoss !== undefined) await options.onLoss();
    else {
      const shards = await addGaps(options, (row) => row.incarnation === incarnation && (row.node ?? node) === node);
      logger.warn(
        { engine: instance.name, shards },
        'the write-ahead log was restored or truncated: open shards continue after an offset gap',
      );
    }
    await store(stored);
  }
  const round = async (): Promise<void> => {
    const end = durableEnd();
    if (end === stored || !isNeeded()) return;
    try {
      await store(end);
      stored = end;
    } catch (error) {
      // the node reports an unavailable Meta elsewhere
      if (!isStorageError(error)) throw error;
    }
  };
  const loop = new Loop({ name: 'wal-end', intervalMs: INTERVAL_MS, clock, logger, round });
  loop.start();
  // a commit may wait for Meta, and the stop must not
  return () => void loop.stop();
}
