/**
 * A client drops a QoS 2 message whose packet id it still holds, and a restored session does not know which ids those
 * are. Releasing them blindly would break clients: rumqttc disconnects on a PUBREL that it does not expect. A session
 * therefore takes its ids from one range, and from another after each restore.
 */
import { historyOfEpoch } from '@robustmq/core/internal/recovery';

const MAX_ID = 65_535;
const RANGE_SIZE = 1024;
const RANGES = Math.floor(MAX_ID / RANGE_SIZE);

export class PacketIds {
  readonly #base: number;
  #last = -1;

  /** `epoch`: of the shard that stores the session. */
  constructor(epoch = 0) {
    this.#base = (historyOfEpoch(epoch) % RANGES) * RANGE_SIZE;
  }

  /** An unused id [MQTT-2.2.1-4]. One always exists, because the window is smaller than the number of ids. */
  next(used: Pick<ReadonlyMap<number, unknown>, 'has' | 'size'>): number {
    // a larger window extends the range
    const size = Math.min(Math.max(RANGE_SIZE, 2 * used.size), MAX_ID);
    for (;;) {
      this.#last = (this.#last + 1) % size;
      const id = ((this.#base + this.#last) % MAX_ID) + 1;
      if (!used.has(id)) return id;
    }
  }
}
