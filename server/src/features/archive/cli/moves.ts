import type { Amount } from '@robustmq/core/internal/archive';
import { RobustError, sleep, systemClock } from '@robustmq/core/internal/cli';
import { ARCHIVE } from '../../../admin/paths.ts';
import { AdminClient } from '../../../cli/admin-client.ts';
import type { Call, Flag } from '../../../cli/command.ts';
import { keepAlive } from '../../../cli/keep-alive.ts';
import { roughSize, withProgress } from '../../../cli/progress.ts';
import type { ArchiveJson } from '../archive-routes.ts';

export const WAIT_FLAG: Flag = {
  help: 'Show progress, and return when no segments are waiting to be moved or archived',
};

const POLL_INTERVAL_MS = 500;
/**
 * The wait ends only after this many consecutive idle polls, because other nodes seal their open segments shortly after
 * a change.
 */
const IDLE_POLLS = 3;

/** Fetches the archive status of the topic in the first operand, or of all topics. */
export function fetchArchiveStatus(call: Call, checksStores = false): Promise<ArchiveJson> {
  const [topic] = call.operands;
  const query = new URLSearchParams({ ...(topic !== undefined && { topic }), ...(checksStores && { check: 'true' }) });
  return new AdminClient(call).get<ArchiveJson>(query.size === 0 ? ARCHIVE : `${ARCHIVE}?${query}`);
}

/**
 * Shows progress until no segments are waiting to be moved or archived.
 * @throws ABORTED
 */
export function waitForMoves(call: Call): Promise<void> {
  const { signal } = call.io;
  return withProgress(call.io, async (showProgress) => {
    let maxBytes = 0;
    for (let idlePolls = 0; idlePolls < IDLE_POLLS;) {
      await keepAlive(() => sleep({ clock: systemClock, signal }, POLL_INTERVAL_MS));
      if (signal.aborted)
        throw new RobustError('ABORTED', 'the wait was interrupted; the node continues moving segments');
      const { shards, silent } = await fetchArchiveStatus(call);
      const { segments, bytes } = sumOf(shards.map(({ waiting }) => waiting));
      const left = shards.reduce((sum, { moving }) => sum - (moving?.bytes ?? 0), bytes);
      maxBytes = Math.max(maxBytes, bytes);
      const failed = shards.find((shard) => shard.failed)?.failed;
      idlePolls = segments === 0 && silent === undefined ? idlePolls + 1 : 0;
      if (silent !== undefined) showProgress(`Waiting for node ${silent.join(', ')}, which is not responding`);
      else if (segments > 0)
        showProgress(
          `Segments remaining: ${segments}, ${roughSize(left)}${failed ? `; ${failed.code}, retrying` : ''}`,
          // an error needs the room of the bar
          failed ? undefined : 1 - left / maxBytes,
        );
    }
  });
}

export function sumOf(amounts: readonly Amount[]): Amount {
  return amounts.reduce((sum, one) => ({ segments: sum.segments + one.segments, bytes: sum.bytes + one.bytes }), {
    segments: 0,
    bytes: 0,
  });
}
