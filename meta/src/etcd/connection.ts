import { type Client, Metadata, type ServiceError } from '@grpc/grpc-js';
import { type Clock, StorageError, type Timer } from '@robustmq/core';
import { redactUrl } from '@robustmq/core/internal/settings';
import { cancelSoon } from '../cancel-soon.ts';
import type { MetaHealth } from '../level-meta.ts';
import { codecOf } from '../protobuf.ts';
import type { EtcdAccess } from './access.ts';
import { etcdError, isDefinitiveError } from './errors.ts';
import { EtcdMembers } from './members.ts';
import { ETCD_MESSAGES, type EtcdCalls, type RangeRequest, type WatchResponse } from './schema.ts';

/** After this timeout the next member is tried. An election takes one to two seconds. */
const TIMEOUT_MS = 5000;
/** Interval between checks whether etcd is available again. */
const PROBE_INTERVAL_MS = 1000;

/** Sends calls to one etcd member, and fails over to the next when it stops responding. */
export class EtcdConnection {
  readonly #access: EtcdAccess;
  readonly #clock: Clock;
  /** A key that this client may read, used for probing. */
  readonly #key: Buffer;
  readonly #where: string;
  readonly #members: EtcdMembers;
  #member = 0;
  #token: Promise<string> | undefined;
  #failure: StorageError | undefined;
  #probeTimer: Timer | undefined;
  #renewedAt = Number.NEGATIVE_INFINITY;
  #closed = false;

  constructor(access: EtcdAccess, { clock, key }: { readonly clock: Clock; readonly key: string }) {
    this.#access = access;
    this.#clock = clock;
    this.#key = Buffer.from(key);
    this.#where = access.endpoints.map(redactUrl).join(', ');
    this.#members = new EtcdMembers(access);
  }

  health(): MetaHealth {
    return this.#failure === undefined
      ? { status: 'ok', detail: '' }
      : { status: 'failed', detail: this.#failure.message };
  }

  /**
   * A call may be applied twice if one member's response is lost and it is retried on the next.
   * @throws META_UNAVAILABLE, META_LIMIT, META_COMPACTED
   */
  async call<Name extends keyof EtcdCalls>(name: Name, request: EtcdCalls[Name][0]): Promise<EtcdCalls[Name][1]> {
    try {
      const answer = await this.#callWithFailover(name, request);
      this.#failure = undefined;
      return answer;
    } catch (error) {
      if (this.#closed) throw new StorageError('CLOSED', 'Meta is closed', { where: this.#where });
      const failure = etcdError(error as ServiceError, this.#where);
      if (failure.code === 'META_UNAVAILABLE') this.#scheduleProbe(failure);
      throw failure;
    }
  }

  /** Streams the changes to a key range. The stream ends with an error when the member becomes unreachable. */
  async *watch(
    request: RangeRequest & { readonly start_revision: number },
    signal: AbortSignal,
  ): AsyncGenerator<WatchResponse> {
    const metadata = await this.#metadata();
    const member = this.#members.clients[this.#member];
    if (signal.aborted || member === undefined) return;
    const { path, write, read } = methodOf<object, WatchResponse>('Watch/Watch');
    const stream = member.makeBidiStreamRequest(path, write, read, metadata);
    const cancel = (): void => cancelSoon(stream);
    signal.addEventListener('abort', cancel, { once: true });
    stream.write({ create_request: request });
    try {
      yield* stream;
    } finally {
      signal.removeEventListener('abort', cancel);
      stream.on('error', () => {}); // ignore the error caused by cancelling
      cancel();
    }
  }

  close(): void {
    this.#closed = true;
    this.#probeTimer?.cancel();
    this.#members.close();
  }

  async #callWithFailover<Name extends keyof EtcdCalls>(
    name: Name,
    request: EtcdCalls[Name][0],
  ): Promise<EtcdCalls[Name][1]> {
    let hasRefreshedToken = false;
    for (let left = this.#members.clients.length; ;) {
      const member = this.#member;
      let token: Promise<string> | undefined;
      try {
        const metadata = await this.#metadata();
        token = this.#token;
        return await this.#send(member, name, request, metadata);
      } catch (cause) {
        const error = cause as ServiceError;
        // the token is invalid after etcd has restarted or its users have changed
        const isStaleToken = /invalid auth token|revision of auth store is old/.test(error.details);
        if (isStaleToken && !hasRefreshedToken) {
          hasRefreshedToken = true;
          // another call may have obtained a new token already
          if (this.#token === token) this.#token = undefined;
          continue;
        }
        if (isDefinitiveError(error) || this.#closed || --left <= 0) throw error;
        // another call may have failed over already
        if (this.#member === member) this.#member = (member + 1) % this.#members.clients.length;
      }
    }
  }

  #send<Name extends keyof EtcdCalls>(
    member: number,
    name: Name,
    request: EtcdCalls[Name][0],
    metadata: Metadata,
  ): Promise<EtcdCalls[Name][1]> {
    const { path, write, read } = methodOf<EtcdCalls[Name][0], EtcdCalls[Name][1]>(name);
    return new Promise((resolve, reject) => {
      const client = this.#members.clients[member] as Client; // the index is always in range
      const call = client.makeUnaryRequest(path, write, read, request, metadata, (error, answer) => {
        timer.cancel();
        if (error === null && answer !== undefined) resolve(answer);
        else reject(error);
      });
      const timer = this.#clock.timer(TIMEOUT_MS, () => call.cancel());
    });
  }

  async #metadata(): Promise<Metadata> {
    const metadata = new Metadata();
    // make a member without a leader fail immediately instead of waiting for one
    metadata.set('hasleader', 'true');
    const { user, password = '' } = this.#access;
    if (user === undefined) return metadata;
    if (this.#token === undefined) {
      const asked = this.#send(this.#member, 'Auth/Authenticate', { name: user, password }, metadata.clone());
      const token = asked.then((answer) => answer.token);
      this.#token = token;
      token.catch(() => {
        if (this.#token === token) this.#token = undefined;
      });
    }
    metadata.set('token', await this.#token);
    return metadata;
  }

  /** Schedules a probe, since there may be no other call for a long time. */
  #scheduleProbe(failure: StorageError): void {
    this.#failure = failure;
    // an expired certificate may have been replaced on disk
    if (this.#clock.monotonic() - this.#renewedAt >= PROBE_INTERVAL_MS) {
      this.#renewedAt = this.#clock.monotonic();
      this.#members.renew();
    }
    this.#probeTimer?.cancel();
    this.#probeTimer = this.#clock.timer(PROBE_INTERVAL_MS, () => {
      this.call('KV/Range', { key: this.#key, keys_only: true }).catch(() => {});
    });
  }
}

interface Method<Request, Response> {
  readonly path: string;
  readonly write: (request: Request) => Buffer;
  readonly read: (bytes: Buffer) => Response;
}

/** The type arguments must match the schema. */
function methodOf<Request extends object, Response extends object>(name: string): Method<Request, Response> {
  const type = name.slice(name.indexOf('/') + 1);
  // a lease's id needs all 64 bits
  const longs = type === 'LeaseGrant' ? BigInt : Number;
  return {
    path: `/etcdserverpb.${name}`,
    write: codecOf<Request>(ETCD_MESSAGES.lookupType(`${type}Request`)).encode,
    read: codecOf<Response>(ETCD_MESSAGES.lookupType(`${type}Response`), longs).decode,
  };
}
