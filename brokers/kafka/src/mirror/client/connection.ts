import type { Duplex } from 'node:stream';
import { ChunkBuffer } from '@robustmq/broker-common/internal/net';
import type { Clock, Timer } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import {
  type ApiName,
  decodeResponse,
  encodeRequest,
  SOURCE_APIS,
  type SourceRequest,
  type SourceResponse,
} from './apis.ts';
import { checkErrorCode, sourceIncompatible, sourceUnavailable } from './errors.ts';

/** Above Kafka's default limit for a request, and so for a batch, of 100 MiB. */
export const MAX_RESPONSE_BYTES = 134_217_728;
const MAX_THROTTLE_MS = 300_000;
const IDLE_MS = 60_000;

export interface CallOptions {
  /** How long the request allows the source to wait. It is added to the timeout. */
  readonly waitMs?: number;
  readonly maxVersion?: number;
}

interface Options {
  readonly address: string;
  readonly timeoutMs: number;
  readonly clock: Clock;
}

/** A connection to one broker of a source, for one request at a time. It closes on any failure, and when it is idle. */
export class SourceConnection {
  readonly address: string;
  /** The monotonic time from which its login is about to expire. */
  renewAt: number = Number.POSITIVE_INFINITY;
  readonly #socket: Duplex;
  readonly #options: Options;
  readonly #received = new ChunkBuffer();
  #versions: SourceResponse<'ApiVersions'>['apiKeys'] = [];
  #correlationId = 0;
  #pending: { resolve(frame: Buffer): void; reject(error: unknown): void } | undefined;
  #timer: Timer | undefined;
  /** After a response that exceeds a quota, Kafka ignores the connection for this long (KIP-219). */
  #throttleMs = 0;
  #failure: unknown;

  constructor(socket: Duplex, options: Options) {
    this.address = options.address;
    this.#socket = socket;
    this.#options = options;
    socket.on('data', (chunk: Buffer) => this.#receive(chunk));
    socket.on('error', ({ message, code }: NodeJS.ErrnoException) => {
      // the message is empty if the host has several addresses
      this.close(sourceUnavailable(`the connection to ${this.address} failed: ${message.trim() || code}`));
    });
    for (const event of ['end', 'close'])
      socket.on(event, () => this.close(sourceUnavailable(`${this.address} closed the connection`)));
  }

  get isClosed(): boolean {
    return this.#failure !== undefined;
  }

  /** Must precede all other requests. */
  async negotiate(): Promise<void> {
    const { errorCode, apiKeys } = await this.call('ApiVersions', {
      clientSoftwareName: '',
      clientSoftwareVersion: '',
    });
    checkErrorCode(errorCode, 'list its API versions');
    this.#versions = apiKeys;
  }

  async call<A extends ApiName>(
    api: A,
    request: SourceRequest<A>,
    options: CallOptions = {},
  ): Promise<SourceResponse<A>> {
    if (this.isClosed) throw this.#failure;
    this.#correlationId = (this.#correlationId + 1) % 2 ** 31;
    const call = { api, version: this.versionOf(api, options.maxVersion), correlationId: this.#correlationId };
    const frame = await new Promise<Buffer>((resolve, reject) => {
      this.#pending = { resolve, reject };
      this.#closeAfterSilence(this.#options.timeoutMs + (options.waitMs ?? 0) + this.#throttleMs);
      this.#socket.write(encodeRequest(call, request));
    });
    try {
      const response = decodeResponse(call, frame);
      const throttleMs = 'throttleTimeMs' in response ? Number(response.throttleTimeMs) : 0;
      this.#throttleMs = Math.min(Math.max(throttleMs, 0), MAX_THROTTLE_MS);
      return response;
    } catch (error) {
      this.close(sourceIncompatible(`${this.address} sent an invalid ${api} response: ${errorMessage(error)}`));
      throw this.#failure;
    }
  }

  close(reason: unknown = sourceUnavailable(`the connection to ${this.address} is closed`)): void {
    this.#failure ??= reason;
    this.#timer?.cancel();
    this.#socket.destroy();
    this.#pending?.reject(this.#failure);
    this.#pending = undefined;
  }

  /** @throws SOURCE_INCOMPATIBLE */
  versionOf(api: ApiName, limit: number = Number.POSITIVE_INFINITY): number {
    const { key, min, max } = SOURCE_APIS[api];
    if (api === 'ApiVersions') return max;
    const { minVersion = 0, maxVersion = -1 } = this.#versions.find(({ apiKey }) => apiKey === key) ?? {};
    const version = Math.min(max, maxVersion, limit);
    if (version >= Math.max(min, minVersion)) return version;
    throw sourceIncompatible(`${this.address} supports no version of ${api} from ${min} to ${Math.min(max, limit)}`);
  }

  /** A large response on a slow link may take longer, as long as its bytes keep arriving. */
  #closeAfterSilence(ms: number): void {
    const before = this.#received.length;
    this.#timer?.cancel();
    this.#timer = this.#options.clock.timer(ms, () => {
      if (this.#received.length > before) this.#closeAfterSilence(ms);
      else this.close(sourceUnavailable(`${this.address} did not answer within ${ms} ms`));
    });
  }

  #receive(chunk: Buffer): void {
    const received = this.#received;
    received.push(chunk);
    if (!received.gather(4)) return;
    const size = received.bytes.readUInt32BE(received.offset);
    if (this.#pending === undefined || size > MAX_RESPONSE_BYTES) {
      this.close(
        sourceIncompatible(`${this.address} sent data that is not a Kafka response, or is larger than 128 MiB`),
      );
      return;
    }
    const frame = received.take(4 + size);
    if (frame === undefined) return;
    this.#pending.resolve(frame.subarray(4));
    this.#pending = undefined;
    this.#closeAfterSilence(IDLE_MS);
  }
}
