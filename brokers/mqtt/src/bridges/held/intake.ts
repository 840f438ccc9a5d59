import { sleep, trustedTime } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal';
import type { Publish } from '../../codec/packet/publish.ts';
import { REASON } from '../../codec/reason-codes.ts';
import { toMessage } from '../../session/message-packets.ts';
import { reasonText } from '../client-codec.ts';
import type { HoldOptions } from './options.ts';

const NOT_AUTHORIZED = reasonText(REASON.notAuthorized);

type Done = (packet: Publish, outcome: 'stored' | 'failed' | 'too_large') => void;

/** Copies messages from the local session to the log of held messages, in order and in batches. */
export class HeldIntake {
  readonly #options: HoldOptions;
  readonly #done: Done;
  readonly #unwritten: Publish[] = [];

  constructor(options: HoldOptions, done: Done) {
    this.#options = options;
    this.#done = done;
  }

  has(name: string): boolean {
    return this.#unwritten.some(({ topic }) => topic === name);
  }

  add(packet: Publish): void {
    if (this.#unwritten.push(packet) === 1) queueMicrotask(() => void this.#writeAll());
  }

  async #writeAll(): Promise<void> {
    const { clock, signal, local, held, retryMs, report } = this.#options;
    for (let isEmpty = false; !isEmpty && !signal.aborted; ) {
      const entries = this.#unwritten.map((packet) => {
        const message = toMessage(packet, packet.topic, trustedTime(clock));
        return { direction: 'out', message, why: NOT_AUTHORIZED, place: local.placeOf(packet.packetId) } as const;
      });
      const tooLarge = await held.hold(entries).catch(async (error: unknown) => {
        report(`a refused message cannot be stored: ${errorMessage(error)}`);
        await sleep(this.#options, retryMs);
        // the append may have succeeded, and the permission may return before the storage does
        await held.load().catch(() => {});
      });
      const packets = this.#unwritten.splice(0, tooLarge === undefined ? Infinity : entries.length);
      isEmpty = this.#unwritten.length === 0;
      const outcomes = tooLarge && entries.map((entry) => (tooLarge.includes(entry) ? 'too_large' : 'stored'));
      for (const [at, packet] of packets.entries()) this.#done(packet, outcomes?.[at] ?? 'failed');
    }
  }
}
