import { MARK_PREFIX, parseTrace } from './system-calls.ts';
import type { TracedDisk, TracedWrite } from './traced-disk.ts';

/** The state of a write's data at the moment when it was acknowledged. */
export interface Acknowledgement {
  readonly state: 'durable' | 'unseen' | 'unsynced' | 'sync failed' | 'unsynced name' | 'unsynced name from open';
  /** 0 for a deletion. */
  readonly bytes: number;
  readonly path?: string | undefined;
  /** A file that is synced at other times, but whose last change or deletion was not. That may be the commit itself. */
  readonly pending?: string | undefined;
  /** A file whose data is still unsynced, although a log that may have held it is gone. */
  readonly exposed?: string | undefined;
}

/** Less than this is taken for bookkeeping. */
const MIN_CHECKPOINT_BYTES = 16 * 1024;

/** Writes that overlap in time. */
interface Group {
  readonly began: number;
  readonly firstWrite: number;
  running: number;
  acknowledgedBytes: number;
}

/**
 * Judges each acknowledgement in a trace. The data cannot be compressed, so at least as many bytes must have become
 * durable since the write began. Counting bytes works for any file format, and ignores files that need no sync, such as
 * text logs, shared memory and unfinished compactions.
 */
export function acknowledgementsIn(trace: string, disk: TracedDisk): Acknowledgement[] {
  const found: Acknowledgement[] = [];
  let opened: number | undefined;
  let group: Group | undefined;
  for (const call of parseTrace(trace)) {
    const mark = call.paths[0]?.startsWith(MARK_PREFIX) ? call.paths[0].slice(MARK_PREFIX.length) : undefined;
    if (mark === undefined) disk.apply(call);
    else if (mark === 'begin') {
      opened ??= call.began;
      group ??= { began: call.began, firstWrite: disk.writes.length, running: 0, acknowledgedBytes: 0 };
      group.running++;
    } else if (group !== undefined) {
      if (mark !== 'failed') {
        group.acknowledgedBytes += Number(mark);
        found.push({
          bytes: Number(mark),
          ...stateOf(disk, group, opened ?? 0),
          exposed: group.running === 1 ? exposedFile(disk) : undefined,
        });
      }
      if (--group.running === 0) group = undefined;
    }
  }
  return found;
}

function exposedFile({ exposed }: TracedDisk): string | undefined {
  const writes = [...exposed].filter(({ state, file }) => state === 'written' && file.path !== undefined);
  return writes.reduce((sum, { bytes }) => sum + bytes, 0) >= MIN_CHECKPOINT_BYTES ? writes[0]?.path : undefined;
}

function stateOf(disk: TracedDisk, group: Group, opened: number): Omit<Acknowledgement, 'bytes'> {
  const suffice = (some: readonly TracedWrite[]): boolean =>
    some.reduce((sum, { bytes }) => sum + bytes, 0) >= Math.max(1, group.acknowledgedBytes);
  const writes = disk.writes.slice(group.firstWrite).sort((a, b) => b.bytes - a.bytes);
  const synced = writes.filter(({ state, file }) => state === 'synced' && file.path !== undefined);
  if (suffice(synced)) {
    for (const since of [opened, -1]) {
      const names = synced.map(({ file }) => disk.unsyncedNameOf(file, since));
      if (!suffice(synced.filter((_, i) => names[i] === undefined)))
        return { state: since < 0 ? 'unsynced name from open' : 'unsynced name', path: names.find(Boolean) };
    }
    const changed = writes.find(({ state, file }) => state === 'written' && file.wasSynced && file.path !== undefined);
    const deleted = [...disk.unsyncedDeletions].find(([, line]) => line > group.began);
    return { state: 'durable', pending: changed?.path ?? deleted?.[0] };
  }
  // writes to mapped memory are invisible, so only the sync can be checked
  const mapped = [...disk.files.values()].filter(({ isMapped }) => isMapped);
  const hasSynced = disk.lastSync > group.began;
  if (hasSynced && mapped.some(({ wasSynced }) => wasSynced)) return { state: 'durable' };
  if (writes.some(({ state }) => state === 'sync failed') || (!hasSynced && disk.lastFailedSync > group.began))
    return { state: 'sync failed' };
  const path = suffice(writes) ? writes.find(({ state }) => state === 'written')?.path : mapped[0]?.path;
  return { state: path === undefined ? 'unseen' : 'unsynced', path };
}
