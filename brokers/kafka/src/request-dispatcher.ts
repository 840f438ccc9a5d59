import type { ClientLog } from '@robustmq/broker-common/internal/net';
import { type Answer, CLOSE_CONNECTION } from './api/api.ts';
import { unsupportedApiVersions } from './api/api-versions.ts';
import type { ApiRegistry } from './api/registry.ts';
import { malformed } from './errors.ts';
import { API_VERSIONS_KEY, decodePaced, encodePaced, readRequestHeader, skipHeaderTags } from './messages.ts';
import { PendingRequest, type RequestHost, type Slot } from './pending-request.ts';
import { codecOf } from './schema/compile.ts';
import type { Decoded, MessageTable } from './schema/table.ts';
import type { Services } from './services.ts';
import { Reader } from './wire/reader.ts';

export const PRODUCE_KEY = 0;
/** The API keys that count against quotas: Produce, Fetch and ShareFetch. */
const METERED_APIS: ReadonlySet<number> = new Set([PRODUCE_KEY, 1, 78]);
/** The API keys that are allowed before login: SaslHandshake, ApiVersions and SaslAuthenticate. */
const APIS_BEFORE_LOGIN: ReadonlySet<number> = new Set([17, 18, 36]);

/** How the dispatcher reports to its connection. */
export interface RequestOutcomes {
  /** Completes a request. `parts` is empty if it has no response. */
  settle(slot: Slot, parts: readonly Uint8Array[]): void;
  /** Closes the connection because a request was refused. */
  refuse(why: string | undefined): void;
  /** Closes the connection because of an error. */
  fail(error: unknown): void;
}

/** Decodes the requests of one connection, runs their handlers, applies quotas and encodes the responses. */
export class RequestDispatcher {
  /** Whether the last Produce had acks=0. */
  wantsNoAcks = false;
  readonly #host: RequestHost;
  readonly #services: Services;
  readonly #apis: ApiRegistry;
  readonly #log: ClientLog;
  readonly #outcomes: RequestOutcomes;

  constructor(host: RequestHost, apis: ApiRegistry, log: ClientLog, outcomes: RequestOutcomes) {
    this.#host = host;
    this.#services = host.services;
    this.#apis = apis;
    this.#log = log;
    this.#outcomes = outcomes;
  }

  /** Starts the request in `slot`. If this throws, the caller must settle the slot. */
  start(slot: Slot): void {
    const { frame } = slot;
    if (this.#host.identity.expectsRawToken)
      this.#closeOnFailure(slot, this.#takeToken(frame, slot).finally(this.#host.order.hold()));
    else this.#dispatch(frame, slot);
  }

  /**
   * Handles a raw SASL token, as sent after a version 0 handshake. Both directions use `int32 size, token`, with no way
   * to report a failure.
   */
  async #takeToken(frame: Buffer, slot: Slot): Promise<void> {
    const step = await this.#host.identity.step(Buffer.from(frame));
    if (step === undefined || step.is === 'refused') {
      this.#outcomes.settle(slot, []);
      this.#outcomes.refuse(step?.why);
      return;
    }
    const answer = Buffer.concat([Buffer.alloc(4), Buffer.from(step.answer)]);
    answer.writeInt32BE(answer.length - 4);
    this.#outcomes.settle(slot, [answer]);
  }

  #dispatch(frame: Buffer, slot: Slot): void {
    const reader = new Reader(frame);
    const header = readRequestHeader(reader);
    this.#log.clientId = header.clientId;
    const entry = this.#apis.get(header.apiKey);
    if (entry === undefined) throw malformed(`API key ${header.apiKey} is not supported`);
    if (header.apiVersion < entry.min || header.apiVersion > entry.max) {
      // KIP-511: a newer client gets the supported versions in the one format that every client can read
      if (header.apiKey !== API_VERSIONS_KEY)
        throw malformed(
          `version ${header.apiVersion} of ${entry.api.name} is not supported, use ${entry.min} to ${entry.max}`,
        );
      this.#outcomes.settle(slot, unsupportedApiVersions(header, this.#apis));
      return;
    }
    const refusal = APIS_BEFORE_LOGIN.has(header.apiKey)
      ? undefined
      : this.#host.identity.refusal(this.#services.clock);
    if (refusal !== undefined) {
      this.#outcomes.settle(slot, []);
      this.#outcomes.refuse(`${entry.api.name} ${refusal}`);
      return;
    }
    const codec = codecOf(entry.api.request, header.apiVersion);
    if (codec.flexible) skipHeaderTags(reader);
    const pending = new PendingRequest(this.#host, slot, entry, header);
    const request = decodePaced(codec, frame, reader, pending);
    if (!(request instanceof Promise)) {
      this.#handle(pending, request);
      return;
    }
    // later requests on this connection must not overtake this one
    const release = this.#host.order.hold();
    this.#closeOnFailure(slot, request.then((whole) => this.#handle(pending, whole)).finally(release));
  }

  #handle(pending: PendingRequest, request: Decoded<MessageTable>): void {
    const { api } = pending.entry;
    if (api.key === PRODUCE_KEY) this.wantsNoAcks = 'acks' in request && request.acks === 0;
    this.#services.metrics.api(api.name).requests.value++;
    const since = this.#services.clock.monotonic();
    const answer = api.handle(request, pending);
    if (!(answer instanceof Promise)) this.#answered(pending, since, answer);
    else answer.then(this.#answered.bind(this, pending, since), this.#failed.bind(this, pending.slot));
  }

  #answered(pending: PendingRequest, since: number, answer: Answer): void {
    const { metrics, clock, authorizer } = this.#services;
    try {
      metrics.api(pending.entry.api.name).seconds.observe((clock.monotonic() - since) / 1000);
      const throttled = this.#throttled(pending, answer);
      const synced = pending.hasAuditLines ? authorizer.auditSynced() : undefined;
      const done = synced ? synced.then(this.#answer.bind(this, pending, throttled)) : this.#answer(pending, throttled);
      if (done !== undefined) this.#closeOnFailure(pending.slot, done);
    } catch (error) {
      this.#failed(pending.slot, error);
    }
  }

  /** Reports the throttle time to a client that is over its quota, and pauses its requests for that long. */
  #throttled({ slot, header }: PendingRequest, answer: Answer): Answer {
    if (!METERED_APIS.has(header.apiKey)) return answer;
    const { recordBytes: bytesOut, records } = slot;
    // the reserved memory can include overhead
    const bytesIn = Math.min(slot.requestBytes, slot.frameBytes);
    const use = header.apiKey === PRODUCE_KEY ? { bytesIn, messagesIn: records } : { bytesOut, messagesOut: records };
    const throttleTimeMs = this.#host.identity.charge(this.#log.clientId ?? '', use);
    if (throttleTimeMs === 0) return answer;
    this.#services.clock.timer(throttleTimeMs, this.#host.order.hold());
    return typeof answer === 'symbol' ? answer : { ...answer, throttleTimeMs };
  }

  #answer(pending: PendingRequest, answer: Answer): void | Promise<void> {
    const { slot, entry, header } = pending;
    const parts = typeof answer === 'symbol' ? [] : encodePaced(entry.api, header, answer, pending);
    if (parts instanceof Promise) return parts.then((whole) => this.#outcomes.settle(slot, whole));
    this.#outcomes.settle(slot, parts);
    if (answer === CLOSE_CONNECTION) this.#outcomes.refuse('a request that expects no response failed');
  }

  /** Closes the connection if building the response fails. */
  #closeOnFailure(slot: Slot, done: Promise<void>): void {
    done.catch((error: unknown) => this.#failed(slot, error));
  }

  #failed(slot: Slot, error: unknown): void {
    if (!slot.done) this.#outcomes.settle(slot, []);
    this.#outcomes.fail(error);
  }
}
