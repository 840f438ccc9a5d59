import type { Steps } from '@robustmq/broker-common';
import type { DeadLetterTarget } from '../model/stored-queue.ts';
import type { DeadLetter } from './death.ts';
import { refusesWhenFull, rulesOf } from './rules.ts';

interface Room {
  count: number;
  bytes: number;
  /** Letters of this write take some of it. */
  isReserved: boolean;
}

/** The room that `reject-publish` queues have for one write of dead letters, which goes to their topics and so bypasses their own check. */
export class TargetRoom {
  readonly #rooms = new Map<string, Room | { readonly error: unknown }>();

  /**
   * @returns the targets that are full; undefined if earlier letters of this write would fill one, so that it has to be counted again
   * @throws why a target cannot be counted
   */
  *reserve({ message, targets }: DeadLetter): Steps<DeadLetterTarget[] | undefined> {
    const full: DeadLetterTarget[] = [];
    for (const target of targets) {
      const room = yield* this.#roomOf(target);
      if (room === undefined) continue;
      if (room.count > 0 && room.bytes >= message.body.length) {
        room.count--;
        room.bytes -= message.body.length;
        room.isReserved = true;
      } else if (room.isReserved) return undefined;
      else full.push(target);
    }
    return full;
  }

  *#roomOf({ identity, queue }: DeadLetterTarget): Steps<Room | undefined> {
    if (identity.node !== undefined) return undefined;
    if (!this.#rooms.has(identity.id)) {
      const rules = rulesOf(identity);
      if (!refusesWhenFull(rules)) return undefined;
      yield queue.counts({ isUse: false }).then(
        ({ messages, bytes = 0 }) =>
          this.#rooms.set(identity.id, {
            count: rules.maxLength - messages,
            bytes: rules.maxBytes - bytes,
            isReserved: false,
          }),
        (error: unknown) => this.#rooms.set(identity.id, { error }),
      );
    }
    const room = this.#rooms.get(identity.id);
    if (room !== undefined && 'error' in room) throw room.error;
    return room;
  }
}
