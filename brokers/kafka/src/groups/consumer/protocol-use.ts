import { type BrokerContext, isStorageError } from '@robustmq/core';
import { settlesWithin } from '@robustmq/core/internal';

/** While groups send heartbeats, their use of the protocol is recorded again this often, in case it was cleared. */
const INTERVAL_MS = 5000;
/** Groups work without Meta, so a member waits for it only this long. A later heartbeat then records the feature. */
const WAIT_MS = 2000;

/** Records that the cluster uses the consumer group protocol, which keeps out nodes that would fail its groups. */
export class ProtocolUse {
  readonly #ctx: Pick<BrokerContext, 'storage' | 'clock'>;
  #isRecorded = false;
  #attempt: Promise<string | undefined> | undefined;
  #nextAttemptAt = Number.NEGATIVE_INFINITY;

  constructor(ctx: Pick<BrokerContext, 'storage' | 'clock'>) {
    this.#ctx = ctx;
  }

  /**
   * Call it for each heartbeat. Only members that join before the feature is recorded wait.
   * @returns why the member may not join
   */
  async note(isJoining: boolean): Promise<string | undefined> {
    const { clock } = this.#ctx;
    const mustWait = isJoining && !this.#isRecorded;
    if (!mustWait && clock.monotonic() < this.#nextAttemptAt) return undefined;
    this.#attempt ??= this.#record().finally(() => {
      this.#attempt = undefined;
      this.#nextAttemptAt = clock.monotonic() + INTERVAL_MS;
    });
    const attempt = this.#attempt;
    return mustWait && (await settlesWithin(clock, WAIT_MS, attempt)) ? await attempt : undefined;
  }

  async #record(): Promise<string | undefined> {
    try {
      await this.#ctx.storage.requireFeature?.('consumer-protocol');
      this.#isRecorded = true;
      return undefined;
    } catch (error) {
      if (!isStorageError(error, 'NOT_SUPPORTED')) return undefined;
      this.#isRecorded = false;
      return `${error.message}. Upgrade that node, or set group.protocol=classic`;
    }
  }
}
