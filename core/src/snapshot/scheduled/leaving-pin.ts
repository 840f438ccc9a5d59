import { dueMove } from '../../archive/moves/tiering.ts';
import type { SegmentRow } from '../../chain/chain.ts';
import { instancesOf } from '../../settings/tiers.ts';
import type { ChainView } from '../../shard/chain-view.ts';
import type { PinSource } from '../../shard/pins.ts';

/**
 * Keeps a segment in its archive, which has its only backup, until a snapshot has copied it.
 * @param savedAt the wall time as of which the newest snapshot has a topic
 */
export function leavingPin(savedAt: (topic: string) => number): PinSource {
  const leaving = new WeakMap<ChainView, { readonly to: string; readonly since: number }>();
  return {
    against: ['move'],
    of(log) {
      const { topic, rows, environment } = log;
      const keeps = (row: SegmentRow): boolean =>
        !!environment.engines.get(row.instance)?.engine.shelf && !!dueMove(environment, topic.settings, row)?.isLeaving;
      if (!rows.some(keeps)) {
        leaving.delete(log);
        return false;
      }
      const to = instancesOf(topic.settings).join();
      const known = leaving.get(log);
      const since = known?.to === to ? known.since : environment.clock.wall();
      leaving.set(log, { to, since });
      return savedAt(topic.name) <= since && { waitsFor: 'the next scheduled snapshot', keeps };
    },
  };
}
