import type { Publish, Reply, Subscription } from '@robustmq/broker-common';
import { RobustError, type Shard, type StorageAdapter } from '@robustmq/core';
import type { ChangeCommand, ClientCommand, LeftSession } from './commands.ts';
import type { InFlight } from './outbox.ts';
import type { FoundSession, SessionChange, SessionEnd } from './port.ts';
import type { Standing, StoredFilter, StoredPlace, StoredSource } from './records.ts';
import type { Connected, SessionHost } from './session-host.ts';
import { NOBODY, type SessionWay } from './way.ts';

export interface KeptSessionOptions {
  readonly host: SessionHost;
  readonly way: SessionWay;
  readonly client: string;
  /** Where the client stands now. */
  standing(isLeaving?: boolean): Standing;
  /** The state of the session cannot be stored, or another connection has it: its client has to come back. */
  failed(failure: RobustError): void;
}

/** A connection's side of a session that outlives it. */
export class KeptSession implements Connected {
  readonly #options: KeptSessionOptions;
  /** Where it stands is being written down. */
  #isNoting = false;

  constructor(options: KeptSessionOptions) {
    this.#options = options;
    options.host.came(this);
  }

  /** The client was sent something that it has to acknowledge, or has acknowledged it. */
  moved(): void {
    this.#options.host.moved(this);
  }

  note(): void {
    if (this.#isNoting) {
      this.moved(); // later
      return;
    }
    this.#isNoting = true;
    this.#change({ type: 'stand', ...this.#options.standing() }, () => {
      this.#isNoting = false;
    });
  }

  remember(change: SessionChange, then: () => void): void {
    if (change.type !== 'sending') this.#change(change, then);
    else this.#change({ type: 'sending', packetId: change.flight.packetId, flight: sourceOf(change.flight) }, then);
  }

  /** A message of QoS 2, together with its packet id; `to` hears why it is not stored. @throws BACKPRESSURE and others: then it hears nothing */
  receive(packetId: number, message: Publish, to: Reply<RobustError | undefined>): void {
    const { way, client } = this.#options;
    way.run({ type: 'receive', client, connection: way.connection, packetId, message, to });
  }

  /** Resolves when it is stored, or the connection has ended over it. */
  subscribed(add: readonly StoredFilter[], remove: readonly string[]): Promise<void> {
    return new Promise((answered) => {
      const failed = (failure: RobustError): void => {
        this.#options.failed(failure);
        answered();
      };
      this.#run({ type: 'subscribe', add, remove, ...this.#options.standing(), to: { answered, failed } }, failed);
    });
  }

  leave({ expiry, will }: SessionEnd): void {
    this.#options.host.left(this);
    const standing = this.#options.standing(true);
    // what can't be stored now is as if the node had been killed: the client is away all the same
    this.#run({ type: 'leave', expiry, hasWill: will !== undefined, ...standing, to: NOBODY }, () => {});
  }

  #change(change: DistributiveOmit<ChangeCommand, 'client' | 'connection' | 'to'>, then: () => void): void {
    const { failed } = this.#options;
    this.#run({ ...change, to: { answered: then, failed } }, failed);
  }

  #run(
    command: DistributiveOmit<ClientCommand, 'client' | 'connection'>,
    failed: (failure: RobustError) => void,
  ): void {
    const { way, client } = this.#options;
    try {
      way.run({ ...command, client, connection: way.connection } as ClientCommand); // what was left out is back
    } catch (error) {
      if (!(error instanceof RobustError)) throw error;
      failed(error);
    }
  }
}

/** Where a subscription stands: what lies below was sent, but for what is still `open`. */
export function placesOf(
  positions: ReadonlyMap<Shard, number>,
  open: readonly { readonly shard: Shard; readonly offset: number }[],
): StoredPlace[] {
  const next = new Map(positions);
  for (const { shard, offset } of open) next.set(shard, Math.min(next.get(shard) ?? offset, offset));
  return [...next].map(([shard, offset]) => placeOf(shard, offset));
}

/** What was sent with QoS 1 and not acknowledged. */
export function sentOf(inFlight: Iterable<InFlight>): Standing['sent'] {
  const sent: { packetId: number }[] = [];
  for (const flight of inFlight) if (flight.qos === 1) sent.push({ packetId: flight.packetId, ...sourceOf(flight) });
  return sent;
}

/** What a client left, with the shards as they are now. */
export function foundSession(left: LeftSession, storage: StorageAdapter): FoundSession {
  const flightOf = (
    packetId: number,
    qos: 1 | 2,
    { place, retained, copy }: StoredSource,
  ): Omit<InFlight, 'counts'> => ({
    packetId,
    qos,
    state: 'sent',
    group: undefined,
    retained,
    copy,
    shard: place && shardAt(storage, place),
    offset: place?.[2] ?? -1,
  });
  return {
    received: left.received,
    inFlight: [
      ...left.sent.map(({ packetId, ...source }) => flightOf(packetId, 1, source)),
      ...left.flights.map(({ packetId, flight }) => {
        const { released = false } = flight;
        return { ...flightOf(packetId, 2, flight), state: released ? ('released' as const) : ('sent' as const) };
      }),
    ],
  };
}

/** `undefined`: the topic is gone. */
export function shardAt(storage: StorageAdapter, [topicId, index]: StoredPlace): Shard | undefined {
  const topic = storage.topicById(topicId);
  return topic === undefined || index >= topic.shards ? undefined : storage.shard(topic, index);
}

/** `name`: as the client wrote the filter. */
export function storedFilter(
  name: string,
  { qos, noLocal, retainAsPublished, identifier, where }: Subscription,
): StoredFilter {
  return {
    ...{ filter: name, qos },
    ...(noLocal && { noLocal }),
    ...(retainAsPublished && { retainAsPublished }),
    ...(identifier !== undefined && { identifier }),
    ...(where !== undefined && { where }),
  };
}

function sourceOf({ shard, offset, retained, copy }: InFlight): StoredSource {
  if (shard !== undefined) return { place: placeOf(shard, offset) };
  return retained === undefined ? {} : { retained, ...(copy && { copy }) };
}

function placeOf({ topic, index }: Shard, offset: number): StoredPlace {
  return [topic.id, index, offset];
}

type DistributiveOmit<T, K extends PropertyKey> = T extends unknown ? Omit<T, K> : never;
