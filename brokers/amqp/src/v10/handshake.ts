/**
 * Runs rhea in server mode for protocol headers, SASL, open and close, heartbeats and the idle time-out. rhea gets only
 * complete, validated frames, and no session frames; docs/decisions/007-dependencies.md explains why.
 */
import { EventEmitter } from 'node:events';
import rhea from 'rhea';
import { conditionOf } from './condition.ts';

export type Mechanism = 'PLAIN' | 'ANONYMOUS' | 'EXTERNAL';

export interface HandshakeOptions {
  /** Empty if the client skipped SASL. */
  readonly mechanisms: readonly Mechanism[];
  readonly containerId: string;
  readonly maxFrameBytes: number;
  readonly maxChannel: number;
  /** 0 for none. */
  readonly idleTimeoutMs: number;
  logIn(mechanism: Mechanism, response: Buffer | undefined): Promise<boolean>;
  write(bytes: Buffer): void;
  /** Called when rhea has nothing more to send. */
  end(): void;
}

export type SaslStep = 'passed' | 'challenged' | 'failed';

interface ServerConnection extends EventEmitter {
  accept(socket: EventEmitter): void;
  open(): void;
  close(error: object): void;
}

const HEARTBEAT = Buffer.from([0, 0, 0, 8, 2, 0, 0, 0]);

export class Handshake {
  readonly #options: HandshakeOptions;
  readonly #socket: EventEmitter;
  readonly #connection: ServerConnection;
  #step: Promise<SaslStep> | undefined;

  constructor(options: HandshakeOptions) {
    this.#options = options;
    const container = rhea.create_container({ id: options.containerId });
    // no prototype, because rhea looks up a name that the client sends
    container.sasl_server_mechanisms = Object.create(null);
    for (const name of options.mechanisms) container.sasl_server_mechanisms[name] = () => this.#mechanism(name);
    const settings = {
      reconnect: false,
      require_sasl: true,
      disable_sasl: options.mechanisms.length === 0,
      max_frame_size: options.maxFrameBytes,
      channel_max: options.maxChannel,
      // rhea waits twice as long as it announces (2.4.5)
      idle_time_out: Math.ceil(options.idleTimeoutMs / 2) || undefined,
      offered_capabilities: ['ANONYMOUS-RELAY'],
      properties: { product: 'RobustMQ' },
    };
    // rhea's type declarations cover only clients
    this.#connection = container.create_connection(settings as never) as unknown as ServerConnection;
    // rhea throws or prints events that have no listener
    for (const event of ['error', 'protocol_error']) this.#connection.on(event, options.end);
    for (const event of ['connection_error', 'disconnected']) this.#connection.on(event, () => {});
    this.#socket = Object.assign(new EventEmitter(), { write: options.write, end: options.end });
    this.#connection.accept(this.#socket);
  }

  /** Passes a protocol header, an open or a close to rhea. */
  receive(bytes: Buffer): void {
    this.#socket.emit('data', bytes);
  }

  /** Resolves when the answer is written. */
  async receiveSasl(frame: Buffer): Promise<SaslStep> {
    this.receive(frame);
    const step = await (this.#step ?? 'failed');
    this.#step = undefined;
    await waitForRheaWrites();
    return step;
  }

  /** Resets rhea's idle timer. */
  resetIdleTimer(): void {
    this.receive(HEARTBEAT);
  }

  /** Valid only after the AMQP header. Resolves when the close is written, preceded by an open if none was sent yet. */
  close(error: unknown): Promise<void> {
    this.#connection.open();
    this.#connection.close(conditionOf(error));
    return waitForRheaWrites();
  }

  /** Stops rhea's timers. Waits for its pending writes first, so that it cannot start new timers afterwards. */
  async dispose(): Promise<void> {
    await waitForRheaWrites();
    this.#socket.emit('end');
  }

  #mechanism(name: Mechanism): object {
    const mechanism = {
      outcome: undefined as boolean | undefined,
      step: (response: Buffer | undefined): Promise<void> => {
        const checked = this.#options.logIn(name, response).then((passed) => {
          mechanism.outcome = passed;
        });
        this.#step = checked.then(() => (mechanism.outcome ? 'passed' : 'failed'));
        return checked;
      },
      start: (response: Buffer | undefined): Promise<void> | Buffer => {
        if (name !== 'PLAIN' || response?.length) return mechanism.step(response);
        this.#step = Promise.resolve('challenged');
        return Buffer.alloc(0);
      },
    };
    return mechanism;
  }
}

/** Resolves when rhea has written its pending frames, which it does in the next tick. */
export function waitForRheaWrites(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
