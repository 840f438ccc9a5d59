import { type Clock, type MetaGuard, type Random, StorageError } from '@robustmq/core';
import type { RetryingMeta } from '@robustmq/core/internal/meta';
import { timeToStore } from '@robustmq/core/internal/runtime';
import { logObject } from '../keys.ts';
import { deadCodec, deadKey, reservationCodec, reservationKey, sessionCodec, sessionKey } from './rows.ts';

/** How many log object numbers are reserved in Meta at a time. This bounds what a session leaves to be swept. */
const RESERVATION_SIZE = 64;
/** More numbers are reserved when fewer than this many remain. */
const RESERVE_BELOW = 16;

export interface SessionOptions {
  readonly meta: RetryingMeta;
  readonly node: number;
  readonly random: Random;
  readonly clock: Clock;
  readonly isDisposable?: boolean;
}

/**
 * The right of one process of a node to write. Every commit that references an object is guarded by the session's row,
 * so a single commit fences everything that a former process still has in flight.
 */
export class WriterSession {
  /** `<node>-<session>` */
  readonly name: string;
  readonly uid: string;
  readonly #options: SessionOptions;
  readonly #sessionNumber: number;
  #guard: MetaGuard;
  /** Other nodes may delete the log objects below this number that were not committed before the last suspension. */
  #suspended: { readonly below: number; readonly guard: MetaGuard } | undefined;
  #next = 0;
  #reserved = 0;
  #reserving: Promise<void> | undefined;
  /** Numbers in use whose outcome is not known yet, in ascending order. */
  readonly #unsettled = new Set<number>();

  constructor(options: SessionOptions, life: number, uid: string, revision: number) {
    this.#options = options;
    this.#sessionNumber = life;
    this.name = `${options.node}-${life}`;
    this.uid = uid;
    this.#guard = { key: sessionKey(options.node), revision };
  }

  /**
   * The guard required on every commit that adds a reference to an object. An upload must commit with the guard from
   * before it was planned, because other nodes delete it during a suspension.
   */
  get guard(): MetaGuard {
    return this.#guard;
  }

  /** The guard for the log object with this number. It fails if the number was reserved before a suspension. */
  guardOf(logNumber: number): MetaGuard {
    return this.#suspended !== undefined && logNumber < this.#suspended.below ? this.#suspended.guard : this.#guard;
  }

  /** Records that this process has rewritten the session's row after a suspension. */
  resumed(revision: number): void {
    // Meta may have applied one more reservation than this process knows of
    this.#next = this.#reserved + RESERVATION_SIZE;
    this.#suspended = { below: this.#next, guard: this.#guard };
    this.#guard = { key: this.#guard.key, revision };
  }

  /** Returns the next log object number, which is already reserved in Meta. @throws FENCED, CLOSED */
  async number(): Promise<number> {
    while (this.#next >= this.#reserved) await this.#reserve();
    // Reserve ahead of time. A failure is reported later, when the numbers run out.
    if (this.#reserved - this.#next < RESERVE_BELOW) this.#reserve().catch(() => {});
    const logNumber = this.#next++;
    this.#unsettled.add(logNumber);
    return logNumber;
  }

  /** Records that a row points to the object with this number. */
  settled(logNumber: number): void {
    this.#unsettled.delete(logNumber);
  }

  /** Records that an object was deleted and cannot reappear. */
  gone(object: string): void {
    const logNumber = Number(object.slice(object.lastIndexOf('/') + 1));
    if (this.#unsettled.has(logNumber) && object === logObject(this.name, this.uid, logNumber))
      this.#unsettled.delete(logNumber);
  }

  #reserve(): Promise<void> {
    this.#reserving ??= this.#reserveMore().finally(() => {
      this.#reserving = undefined;
    });
    return this.#reserving;
  }

  async #reserveMore(): Promise<void> {
    const { meta, node, random } = this.#options;
    const reserved = this.#reserved + RESERVATION_SIZE;
    const [settledBelow = this.#next] = this.#unsettled;
    const value = reservationCodec.encode({ life: this.#sessionNumber, reserved, settled: settledBelow });
    const result = await meta.commit({
      id: random.uuid(),
      guards: [this.guard],
      puts: [{ key: reservationKey(node), value }],
    });
    if (!result.ok) throw fencedSessionError(this.name);
    this.#reserved = reserved;
  }
}

/** Begins a new session for a node and fences the previous one, which can no longer commit. */
export async function beginSession(options: SessionOptions): Promise<WriterSession> {
  const { random, node, clock } = options;
  const uid = random.uuid();
  const { life, revision } = await replaceSession(options, uid);
  return new WriterSession({ meta: options.meta, node, random, clock }, life, uid, revision);
}

/** Ends the session of a node that has disappeared. */
export async function endSession(options: SessionOptions): Promise<void> {
  await replaceSession(options, '');
}

async function replaceSession(options: SessionOptions, uid: string): Promise<{ life: number; revision: number }> {
  const { meta, node, random, clock, isDisposable } = options;
  for (;;) {
    const found = await meta.get(sessionKey(node));
    const reservationEntry = await meta.get(reservationKey(node));
    const before = found === undefined ? undefined : sessionCodec.decode(found.value, found.key);
    const reservation =
      reservationEntry === undefined
        ? undefined
        : reservationCodec.decode(reservationEntry.value, reservationEntry.key);
    // another node has just ended the session
    if (uid === '' && before === undefined) return { life: 0, revision: 0 };
    const life = (before?.life ?? 0) + 1;
    const ended =
      before === undefined || before.uid === ''
        ? []
        : [
            {
              key: deadKey(`${node}-${before.life}`),
              value: deadCodec.encode({
                uid: before.uid,
                reserved: reservation?.life === before.life ? reservation.reserved : 0,
                settled: reservation?.life === before.life ? reservation.settled : 0,
                fencedAt: Math.floor(timeToStore(clock)),
              }),
            },
          ];
    const row = { life, uid, canResume: true, ...(isDisposable && { isDisposable }) };
    const result = await meta.commit({
      id: random.uuid(),
      guards: [
        { key: sessionKey(node), revision: found?.revision ?? 0 },
        { key: reservationKey(node), revision: reservationEntry?.revision ?? 0 },
      ],
      puts: [
        { key: sessionKey(node), value: sessionCodec.encode(row) },
        { key: reservationKey(node), value: reservationCodec.encode({ life, reserved: 0, settled: 0 }) },
        ...ended,
      ],
      // a deletion overrides the put, and fences the session just as well
      ...(uid === '' && before?.isDisposable === true && { deletes: [sessionKey(node), reservationKey(node)] }),
    });
    if (result.ok) return { life, revision: result.revision };
  }
}

export function fencedSessionError(name: string): StorageError {
  return new StorageError('FENCED', `Another process has taken over from session ${name}`, {
    hint: 'Two processes are running with the same node id: give each node a unique id',
  });
}
