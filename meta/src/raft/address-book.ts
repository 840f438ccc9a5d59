import type { Clock } from '@robustmq/core';

/** Interval between searches while there is a leader but some member is unreachable. */
const SEARCH_INTERVAL_MS = 5000;
const MAX_HINTS = 64;

/** Exchanged by two members when one of them is searching for the others. */
export interface Greeting {
  readonly id: number;
  readonly address: string;
  /** Where the sender has found other members. */
  readonly others: readonly string[];
  /** The handshake has checked the sender. */
  readonly hasClaims: boolean;
}

export interface AddressBookOptions {
  readonly id: number;
  readonly address: string;
  /** From the configuration and the command line. */
  readonly seeds: readonly string[];
  /** A member's address according to Meta. */
  stored(id: number): string | undefined;
  /** Exchanges greetings with whichever member listens at `address`. */
  greet(address: string, greeting: Greeting): Promise<Greeting>;
  readonly clock: Clock;
}

/**
 * Tracks the addresses of the other members. Meta stores them, but updating one needs a leader, and there is none when
 * a majority has moved. So members also greet each other directly. Only a member's report of its own address overrides
 * Meta; its reports about others are hints for where to search.
 */
export class AddressBook {
  readonly #options: AddressBookOptions;
  readonly #moved = new Map<number, string>();
  readonly #hints = new Set<string>();
  readonly #greetingsInFlight = new Set<string>();
  #searchedAt = Number.NEGATIVE_INFINITY;

  constructor(options: AddressBookOptions) {
    this.#options = options;
  }

  addressOf(id: number): string | undefined {
    const stored = this.#options.stored(id);
    if (this.#moved.get(id) === stored) this.#moved.delete(id);
    return this.#moved.get(id) ?? stored;
  }

  /** Processes another member's greeting and returns the response. */
  answer(greeting: Greeting): Greeting {
    this.#recordGreeting(greeting);
    return this.#ownGreeting();
  }

  /** Greets every address at which one of `members` may be. Call it regularly while any of them is unreachable. */
  search(members: readonly number[], hasLeader: boolean): void {
    const { address: own, seeds, stored, greet, clock } = this.#options;
    if (hasLeader && clock.monotonic() - this.#searchedAt < SEARCH_INTERVAL_MS) return;
    this.#searchedAt = clock.monotonic();
    const known = members.flatMap((id) => stored(id) ?? []);
    const addresses = new Set([...seeds, ...known, ...this.#moved.values(), ...this.#hints]);
    this.#hints.clear();
    for (const address of addresses) {
      if (address === own || this.#greetingsInFlight.has(address)) continue;
      this.#greetingsInFlight.add(address);
      greet(address, this.#ownGreeting())
        .then((answer) => this.#recordGreeting(answer))
        .catch(() => {}) // the next search tries again
        .finally(() => this.#greetingsInFlight.delete(address));
    }
  }

  #ownGreeting(): Greeting {
    const { id, address } = this.#options;
    return { id, address, others: [...this.#moved.values()], hasClaims: true };
  }

  #recordGreeting({ id, address, others }: Greeting): void {
    if (id === this.#options.id) return;
    this.#moved.set(id, address);
    for (const hint of others) if (this.#hints.size < MAX_HINTS) this.#hints.add(hint);
  }
}
