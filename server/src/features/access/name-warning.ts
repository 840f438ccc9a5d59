import { Loop } from '@robustmq/core/internal/runtime';
import type { NodeParts } from '../../node/node-parts.ts';

const INTERVAL_MS = 2000;
/** A search is followed by a pause of this many times its duration. */
const PAUSE_FACTOR = 20;
const MAX_PAUSE_MS = 5 * 60_000;
const MAX_LISTED = 50;
const MAX_LENGTH = 400;

interface NameWarning {
  readonly code: string;
  /** Precedes the names. */
  readonly text: string;
  /** By default the names are quoted. */
  readonly join?: (names: readonly string[]) => string;
  /** May stop after `limit` names. */
  readonly search: (limit: number) => Promise<readonly string[]>;
  /** New names are rare, so an empty result is followed by the longest pause. */
  readonly isRare?: boolean;
}

/** Repeats a search in the background, and shows a warning while it finds names. */
export function warnOfNames(parts: NodeParts, warning: NameWarning): void {
  const { code, text, search, isRare } = warning;
  const { machineClock: clock, logger, readiness, shutdown } = parts;
  let names: readonly string[] = [];
  let dueAt = 0;
  const round = async (): Promise<void> => {
    const startedAt = clock.monotonic();
    if (readiness.phase !== 'running' || startedAt < dueAt) return;
    // while shards load or move, the last result stays
    const found = await search(MAX_LISTED + 1).catch(() => undefined);
    if (found === undefined) return;
    names = found;
    const pauseMs = Math.min(MAX_PAUSE_MS, PAUSE_FACTOR * (clock.monotonic() - startedAt));
    dueAt = clock.monotonic() + (isRare && names.length === 0 ? MAX_PAUSE_MS : pauseMs);
  };
  const loop = new Loop({ name: `search for ${code}`, intervalMs: INTERVAL_MS, clock, logger, round });
  loop.start();
  shutdown.add(loop.name, async () => void loop.stop());
  readiness.warningSources.push(() => {
    const listed = names.slice(0, MAX_LISTED).map((name) => name.slice(0, MAX_LENGTH));
    const list = warning.join?.(listed) ?? listed.map((name) => JSON.stringify(name)).join(', ');
    const detail = `${text}: ${list}${names.length > MAX_LISTED ? (warning.join ? ' # and more' : ' and more') : ''}`;
    return names.length === 0 ? [] : [{ code, where: 'access', detail }];
  });
}
