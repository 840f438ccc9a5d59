import type { Message } from '@robustmq/broker-common/internal/mqtt';
import { isStorageError, RobustError } from '@robustmq/core';
import { Condition, sleep } from '@robustmq/core/internal/runtime';
import type { PreparedWithCopies, Sender } from './publishing.ts';
import type { MqttServices } from './services.ts';
import type { PersistentSession } from './session/persistent-session.ts';

/** Maximum QoS 2 messages from one client that are being stored at once. */
const MAX_RECEIVING = 100;
const RETRY_MS = 20;

interface Outcomes {
  /** A message was stored or refused. */
  answered(token: number, refusal: RobustError | undefined, topic: string): void;
  /** The session can no longer be stored. */
  failed(failure: RobustError): void;
}

/** Stores the QoS 2 messages of a persistent session together with their packet ids, a limited number at a time. */
export class Qos2Receiver {
  readonly #session: PersistentSession;
  readonly #services: MqttServices;
  readonly #outcomes: Outcomes;
  readonly #changed = new Condition();
  #receiving = 0;
  #isClosed = false;

  constructor(session: PersistentSession, services: MqttServices, outcomes: Outcomes) {
    this.#session = session;
    this.#services = services;
    this.#outcomes = outcomes;
  }

  /**
   * Resolves when the next packet may be processed. That is before the message is stored, so that several can share a
   * transaction.
   */
  async receive(message: Message, token: number, packetId: number, sender: Sender): Promise<void> {
    const { publishing, clock } = this.#services;
    const answered = (refusal: RobustError | undefined): void => {
      this.#receiving--;
      this.#changed.notifyAll();
      this.#outcomes.answered(token, refusal, message.topic);
    };
    this.#receiving++;
    try {
      const { publish, copies, denial, settled }: PreparedWithCopies = publishing.prepareWithCopies
        ? await publishing.prepareWithCopies(message, sender)
        : { publish: await publishing.prepare(message, sender) };
      const stored = (refusal: RobustError | undefined): void => {
        settled?.(refusal);
        if (refusal !== undefined || denial === undefined) answered(refusal);
        // after a failure code, the client reuses the packet id without releasing it [MQTT-4.3.3-9]
        else this.#session.remember({ type: 'released', packetId }, () => answered(denial));
      };
      const to = { answered: stored, failed: this.#outcomes.failed };
      for (;;)
        try {
          this.#session.receive(packetId, publish, to, copies);
          break;
        } catch (error) {
          if (!isStorageError(error, 'BACKPRESSURE')) throw error;
          await sleep({ clock }, RETRY_MS);
        }
    } catch (error) {
      if (isStorageError(error)) answered(error);
      else if (error instanceof RobustError) this.#outcomes.failed(error);
      else throw error;
    }
    await this.#waitUntilFewerThan(MAX_RECEIVING);
  }

  /** Resolves when every message is stored or refused, or the connection has ended. */
  allStored(): Promise<void> {
    return this.#waitUntilFewerThan(1);
  }

  close(): void {
    this.#isClosed = true;
    this.#changed.notifyAll();
  }

  async #waitUntilFewerThan(count: number): Promise<void> {
    while (this.#receiving >= count && !this.#isClosed) await this.#changed.wait();
  }
}
