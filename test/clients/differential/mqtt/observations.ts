/** What one client has received, normalised so that behaviour the protocol leaves unspecified does not affect it. */
import type { IPublishPacket } from 'mqtt-packet';

/** The suffix of the transcript keys whose lines a fault may change. */
export const REDELIVERED = 'redelivered';

export interface Delivery {
  readonly step: number;
  readonly topic: string;
  readonly payload: string;
  readonly properties: string;
  readonly identifiers: number[];
  readonly hidesOptions: boolean;
  qos: number;
  retain: boolean;
  isAcknowledged: boolean;
}

/** What the client is doing when a message arrives. */
export interface ArrivalContext {
  readonly step: number;
  readonly doing: 'connect' | 'subscribe' | undefined;
  /** The QoS levels of the client's subscriptions. */
  readonly qosLevels: readonly number[];
}

export class Observations {
  readonly #isOriginal: boolean;
  readonly #deliveries: Delivery[] = [];
  /** The latest delivery of each message in this session. */
  readonly #known = new Map<string, Delivery>();
  readonly #redelivered = new Set<string>();
  readonly #events: string[] = [];

  constructor(isOriginal: boolean) {
    this.#isOriginal = isOriginal;
  }

  newSession(): void {
    this.#known.clear();
  }

  event(step: number, line: string): void {
    this.#events.push(`${step}: ${line}`);
  }

  redelivered(step: number, line: string): void {
    this.#redelivered.add(`${step}: ${line}`);
  }

  /** `isKnownId`: the client still has the packet id of this QoS 2 message, so it recognises the repetition. */
  received(packet: IPublishPacket, { step, doing, qosLevels }: ArrivalContext, isKnownId: boolean): Delivery {
    const { topic, qos, retain, dup } = packet;
    const payload = packet.payload.toString();
    const { subscriptionIdentifier = [], topicAlias: _, messageExpiryInterval, ...rest } = packet.properties ?? {};
    const identifiers = [subscriptionIdentifier].flat();
    const known = this.#known.get(payload);
    if (known === undefined || (doing === 'subscribe' && retain && !dup && known.step !== step)) {
      const all = Object.entries({ ...rest, ...(messageExpiryInterval !== undefined && { expires: true }) });
      const properties = all.length === 0 ? '' : JSON.stringify(all.sort(([a], [b]) => a.localeCompare(b)));
      // for an absent client, mosquitto drops the copy of a QoS 0 filter, and with it that filter's options
      const hidesOptions = doing === 'connect' && qosLevels.includes(0);
      const delivery = {
        step,
        topic,
        payload,
        properties,
        identifiers,
        hidesOptions,
        qos,
        retain,
        isAcknowledged: false,
      };
      this.#known.set(payload, delivery);
      this.#deliveries.push(delivery);
      return delivery;
    }
    if (this.#isOriginal && known.step === step) {
      // mosquitto sends a copy for each matching filter
      known.qos = Math.max(known.qos, qos);
      known.retain ||= retain;
      known.identifiers.push(...identifiers);
    } else if (qos === 1 || isKnownId) this.redelivered(step, `${payload}${dup ? '' : ' without DUP'}`);
    else this.event(step, `${payload} arrived twice with QoS ${qos}`);
    return known;
  }

  /** Order is compared only within a topic. */
  transcript(client: string, withQos0: boolean): Record<string, string[]> {
    const lines = { [client]: this.#events, [`${client} ${REDELIVERED}`]: [...this.#redelivered].sort() };
    for (const delivery of this.#deliveries) {
      if (delivery.qos === 0 && !withQos0) continue;
      const key = `${client} on ${delivery.topic}`;
      lines[key] = [...(lines[key] ?? []), describe(delivery)];
    }
    return lines;
  }
}

function describe(delivery: Delivery): string {
  const { step, payload, qos, retain, identifiers, hidesOptions, properties, isAcknowledged } = delivery;
  const options = hidesOptions ? [] : [retain && 'retain', identifiers.length > 0 && `ids ${identifiers.toSorted()}`];
  const open = qos > 0 && !isAcknowledged && 'unacknowledged';
  return [`${step}: ${payload} QoS ${qos}`, ...options, properties, open].filter(Boolean).join(' ');
}
