/**
 * Rules for sending an append while earlier ones are pending. An object store uploads a few times a second, and each
 * upload carries only the appends that have reached the engine.
 */
import { StorageError } from '../runtime/errors.ts';
import type { Clock, Timer } from '../runtime/world.ts';

/** An append that has been pending for this long no longer holds back the next. Local disks answer sooner. */
const SLOW_APPEND_MS = 50;
/** No extra appends are sent behind one that has been pending for this long, because its store may hang. */
export const STALLED_APPEND_MS = 2000;

/** Wakes a sender that is held back by an append, once that append is slow. Times are monotonic. */
export class SlowAppendTimer {
  readonly #clock: Clock;
  readonly #wake: () => void;
  #timer: Timer | undefined;

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock;
    this.#wake = wake;
  }

  get isScheduled(): boolean {
    return this.#timer !== undefined;
  }

  isSlow(sentAt: number): boolean {
    return this.#clock.monotonic() >= sentAt + SLOW_APPEND_MS;
  }

  /** Whether the append still holds back the next. If so, the sender is woken to ask again. */
  holdsBack(sentAt: number): boolean {
    if (this.isSlow(sentAt)) return false;
    this.schedule(sentAt);
    return true;
  }

  /** A running timer is kept, so that fast appends do not cost a timer each. */
  schedule(sentAt: number): void {
    this.#timer ??= this.#clock.timer(Math.max(0, Math.ceil(sentAt - this.#clock.monotonic() + SLOW_APPEND_MS)), () => {
      this.#timer = undefined;
      this.#wake();
    });
  }

  cancel(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }
}

/**
 * Makes an append conditional on the caller's previous one: it is stored only if that one is stored before it. The
 * caller can therefore retry failed appends without reordering them. Links never leave the process.
 */
export interface AppendLink {
  /** The caller clears this once the previous append has succeeded. */
  previous: AppendLink | undefined;
  /** The ordered queue that has admitted the append. The queue clears this in the step in which the append fails. */
  queue: object | undefined;
}

/** Whether the previous append has failed, or took another route and could be overtaken. */
export function isLinkBroken(link: AppendLink | undefined, queue: object): boolean {
  return link?.previous !== undefined && link.previous.queue !== queue;
}

export function brokenLinkError(where: string): StorageError {
  return new StorageError('BACKPRESSURE', 'the previous append must be stored first', { where });
}
