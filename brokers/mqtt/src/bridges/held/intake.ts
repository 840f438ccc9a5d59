import { errorMessage, sleep, trustedTime } from '@robustmq/core/internal/runtime';
import type { Publish } from '../../codec/packet/publish.ts';
import { toMessage } from '../../session/message-packets.ts';
import { type Answer, textOf } from '../outgoing/message.ts';
import type { HoldOptions } from './options.ts';

const BEHIND = 'an earlier message with its name is held';

type Done = (packet: Publish, outcome: 'stored' | 'failed' | 'too_large') => void;

/** Copies messages from the local session to the log of held messages, in order and in batches. */
export class HeldIntake {
  readonly #options: HoldOptions;
  readonly #done: Done;
  readonly #unwritten: { readonly packet: Publish; readonly why: string }[] = [];

  constructor(options: HoldOptions, done: Done) {
    this.#options = options;
    this.#done = done;
  }

  has(name: string): boolean {
    return this.#unwritten.some(({ packet }) => packet.topic === name);
  }

  add(packet: Publish, answer: Answer | undefined): void {
    const why = answer === undefined ? BEHIND : textOf(answer);
    if (this.#unwritten.push({ packet, why }) === 1) queueMicrotask(() => void this.#writeAll());
  }

  async #writeAll(): Promise<void> {
    const { clock, signal, local, held, retryMs, report } = this.#options;
    for (let isEmpty = false; !isEmpty && !signal.aborted;) {
      const entries = this.#unwritten.map(({ packet, why }) => {
        const message = toMessage(packet, packet.topic, trustedTime(clock));
        return { direction: 'out', message, why, place: local.placeOf(packet.packetId) } as const;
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
      for (const [at, { packet }] of packets.entries()) this.#done(packet, outcomes?.[at] ?? 'failed');
    }
  }
}
