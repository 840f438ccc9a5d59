import { ClientLog, LogLimit } from '@robustmq/broker-common/internal/net';
import type { Logger } from '@robustmq/core';
import { brokerContextDefaults } from '@robustmq/core/internal/testing';
import { Identity } from '../../src/access/identity.ts';
import { Connection, type ConnectionPort, type ConnectionServices } from '../../src/connection.ts';
import { decodeResponse, framed } from '../support/core-client.ts';

/** Correlation id of the valid probe request that follows each frame. */
const PROBE_CORRELATION_ID = 0x5eed_5eed;
const API_VERSIONS = framed(Buffer.from([0, 18, 0, 0, 0x5e, 0xed, 0x5e, 0xed, 0xff, 0xff]));
/**
 * API keys of Fetch, JoinGroup, SyncGroup and ShareFetch. The broker may hold these requests for as long as they
 * specify, so the client disconnects after `WAIT_MS` instead of reporting a hang.
 */
const MAY_WAIT = [1, 11, 14, 78];
const WAIT_MS = 20;
/**
 * A request counts as hung after this many polls. Polls are counted because elapsed time is unreliable on a busy
 * machine. They are 10 ms apart, so this is at least ten seconds.
 */
const HANG_POLLS = 1000;
const SHOWN_BYTES = 2000;

/** The client side of a connection without a socket. */
export class FuzzConnection implements ConnectionPort {
  readonly #services: ConnectionServices;
  readonly #logger: Logger;
  readonly #connection: Connection;
  isOpen = true;
  #frame = Buffer.alloc(0);
  #hasValidSize = true;
  #since = 0;
  #polls = 0;
  #done: (isOpen: boolean) => void = () => {};

  constructor(services: ConnectionServices, logger: Logger) {
    this.#services = services;
    this.#logger = logger;
    this.#connection = new Connection(services, this, {
      identity: new Identity(
        { name: 'anonymous', tenant: 'default' },
        { ...brokerContextDefaults(), login: { protocol: 'kafka', host: 'client.test' }, random: services.random },
      ),
      endpoint: { host: 'broker.test', port: 9092 },
      log: new ClientLog(new LogLimit(services.clock), logger, 'client.test'),
    });
  }

  /** Describes the current frame, for failure reports. */
  get frameDescription(): string {
    const hex = this.#frame.toString('hex', 0, SHOWN_BYTES);
    return `API ${this.#frame.readInt16BE(4)} version ${this.#frame.readInt16BE(6)}: ${hex}`;
  }

  /** @returns whether the connection is still open after the frame was answered or refused */
  send(frame: Buffer, hasValidSize: boolean): Promise<boolean> {
    this.#frame = frame;
    this.#hasValidSize = hasValidSize;
    this.#since = performance.now();
    this.#polls = 0;
    return new Promise((resolve) => {
      this.#done = resolve;
      this.#connection.receive(Buffer.concat([frame, API_VERSIONS]));
    });
  }

  /** Called periodically to detect hangs. */
  poll(): void {
    this.#polls++;
    const mayWait = !this.#hasValidSize || MAY_WAIT.includes(this.#frame.readInt16BE(4));
    if (mayWait ? performance.now() - this.#since < WAIT_MS : this.#polls < HANG_POLLS) return;
    if (!mayWait) this.#logger.error({ hangs: performance.now() - this.#since }, 'no answer');
    this.hangUp();
  }

  hangUp(): void {
    this.#connection.close('client');
  }

  write(parts: readonly Uint8Array[], heldBytes: number): void {
    const answer = Buffer.concat(parts);
    this.#services.output.release(heldBytes);
    if (answer.readInt32BE(4) === PROBE_CORRELATION_ID) this.#done(true);
    else if (this.#hasValidSize) this.#checkResponse(answer);
  }

  setReading(): void {}

  close(): void {
    if (!this.isOpen) return;
    this.isOpen = false;
    this.#done(false);
  }

  /** Checks that the response is valid in the protocol, whatever the request was. */
  #checkResponse(answer: Buffer): void {
    const [apiKey, version] = [this.#frame.readInt16BE(4), this.#frame.readInt16BE(6)];
    const entry = this.#services.apis.get(apiKey);
    try {
      decodeResponse(answer, apiKey, entry !== undefined && version >= entry.min && version <= entry.max ? version : 0);
    } catch (err) {
      this.#logger.error({ err }, 'the response cannot be decoded');
    }
  }
}
