/**
 * The pure state machine for group offsets and queue locks. A lock's holder is stored, but its expiry time is not, so
 * the lock's timeout restarts when another node takes over the state shard.
 */
import type { Answer, StateRecord, Step } from '@robustmq/broker-common/internal/state';
import { answer, type CommandOf, type GroupOffsets, type ShardRef } from './commands.ts';
import { lockRecord, offsetRecord, placeKey } from './records.ts';

/** The limit on offsets, and separately on locks, in each shard. */
const MAX_ENTRIES = 100_000;
/** RocketMQ's value. Clients renew every 20 s and consider a lock valid for 30 s. */
const LOCK_DURATION_MS = 60_000;
const MAX_DELETES_PER_STEP = 1000;

interface Lock extends ShardRef {
  readonly clientId: string;
  until: number;
  /**
   * The id of the request that acquired the lock. It is cleared once another request may have told the client that it
   * holds the lock.
   */
  onlyRequest: string | undefined;
}

export class OffsetsAndLocks {
  readonly #offsets = new ByGroup<ShardRef & { readonly offset: number }>();
  readonly #locks = new ByGroup<Lock>();
  /** The time and request id of the command or load whose records are being applied. */
  #now = 0;
  #requestId: string | undefined;

  applyOffset(group: string, place: ShardRef, offset: number | null): void {
    this.#offsets.set(group, place, offset === null ? null : { ...place, offset });
  }

  applyLock(group: string, place: ShardRef, clientId: string | null): void {
    const terms = { until: this.#now + LOCK_DURATION_MS, onlyRequest: this.#requestId };
    this.#locks.set(group, place, clientId === null ? null : { ...place, clientId, ...terms });
  }

  loaded(now: number): void {
    for (const group of this.#locks.groups())
      for (const lock of this.#locks.of(group)) lock.until = now + LOCK_DURATION_MS;
  }

  commit(command: CommandOf<'commit'>): Step<Answer> {
    const { group, offset } = command;
    const known = this.#offsets.get(group, command);
    if (known === undefined && this.#offsets.size >= MAX_ENTRIES) return answer(command, false);
    return answer(command, true, known?.offset === offset ? [] : [offsetRecord(group, command, offset)]);
  }

  offsets(command: CommandOf<'offsets'>): Step<Answer> {
    if (command.topicId !== undefined && command.shard !== undefined) {
      const known = this.#offsets.get(command.group, { topicId: command.topicId, shard: command.shard });
      return answer(command, known === undefined ? [] : [known]);
    }
    const matching = this.#offsets.of(command.group).filter(({ topicId }) => (command.topicId ?? topicId) === topicId);
    return answer(command, matching);
  }

  lock(command: CommandOf<'lock'>, now: number): Step<Answer> {
    const { group, clientId, requestId } = command;
    const records: StateRecord[] = [];
    this.#now = now;
    this.#requestId = requestId;
    const held = command.places.map((place) => {
      const lock = this.#locks.get(group, place);
      if (lock?.clientId === clientId) {
        lock.until = now + LOCK_DURATION_MS;
        if (lock.onlyRequest !== requestId) lock.onlyRequest = undefined;
      } else if (lock === undefined ? this.#locks.size >= MAX_ENTRIES : lock.until > now) return false;
      else records.push(lockRecord(group, place, clientId));
      return true;
    });
    return answer(command, held, records);
  }

  /**
   * Expires locks that the client never learned of and so would never use or release. They stay stored, so the client's
   * retry needs no write.
   */
  abandon(command: CommandOf<'abandon'>): Step<Answer> {
    const freed = command.places.map((place) => {
      const lock = this.#locks.get(command.group, place);
      if (lock?.onlyRequest !== command.requestId) return false;
      lock.until = 0;
      return true;
    });
    return answer(command, freed);
  }

  unlock(command: CommandOf<'unlock'>): Step<Answer> {
    const { group, clientId } = command;
    const own = command.places.filter((place) => this.#locks.get(group, place)?.clientId === clientId);
    const records = own.map((place) => lockRecord(group, place, null));
    return answer(command, null, records);
  }

  forget(command: CommandOf<'forget'>): Step<Answer> {
    const { group } = command;
    const some = (all: readonly ShardRef[]): readonly ShardRef[] => all.slice(0, MAX_DELETES_PER_STEP);
    const records = [
      ...some(this.#offsets.of(group)).map((place) => offsetRecord(group, place, null)),
      ...some(this.#locks.of(group)).map((place) => lockRecord(group, place, null)),
    ];
    return answer(command, records.length < MAX_DELETES_PER_STEP, records);
  }

  allOffsets(command: CommandOf<'allOffsets'>): Step<Answer> {
    const offsets = this.#offsets;
    function* all(): Generator<GroupOffsets> {
      for (const group of offsets.groups()) yield { group, offsets: offsets.of(group) };
    }
    return answer(command, all());
  }

  groups(command: CommandOf<'groups'>): Step<Answer> {
    const matches = (group: string): boolean =>
      this.#offsets.of(group).some(({ topicId }) => (command.topicId ?? topicId) === topicId);
    return answer(command, this.#offsets.groups().filter(matches));
  }

  topics(command: CommandOf<'topics'>): Step<Answer> {
    const ids = new Set<string>();
    for (const entries of [this.#offsets, this.#locks]) for (const [, { topicId }] of entries) ids.add(topicId);
    return answer(command, [...ids]);
  }

  forgetTopic(command: CommandOf<'forgetTopic'>): Step<Answer> {
    const records: StateRecord[] = [];
    for (const [entries, recordOf] of [
      [this.#offsets, offsetRecord],
      [this.#locks, lockRecord],
    ] as const)
      for (const [group, place] of entries) {
        if (records.length === MAX_DELETES_PER_STEP) return answer(command, false, records);
        if (place.topicId === command.topicId) records.push(recordOf(group, place, null));
      }
    return answer(command, true, records);
  }
}

class ByGroup<Entry> {
  size = 0;
  readonly #groups = new Map<string, Map<string, Entry>>();

  get(group: string, place: ShardRef): Entry | undefined {
    return this.#groups.get(group)?.get(placeKey(place));
  }

  set(group: string, place: ShardRef, entry: Entry | null): void {
    const entries = this.#groups.get(group) ?? new Map<string, Entry>();
    this.size -= entries.size;
    if (entry === null) entries.delete(placeKey(place));
    else entries.set(placeKey(place), entry);
    this.size += entries.size;
    if (entries.size === 0) this.#groups.delete(group);
    else this.#groups.set(group, entries);
  }

  of(group: string): Entry[] {
    return [...(this.#groups.get(group)?.values() ?? [])];
  }

  groups(): string[] {
    return [...this.#groups.keys()];
  }

  *[Symbol.iterator](): Iterator<readonly [group: string, entry: Entry]> {
    for (const [group, entries] of this.#groups) for (const entry of entries.values()) yield [group, entry];
  }
}
