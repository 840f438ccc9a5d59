import type { Publish } from '../../codec/packet/publish.ts';
import { REASON } from '../../codec/reason-codes.ts';
import { setRecent } from '../recent.ts';
import { MAX_WINDOW } from '../settings.ts';
import type { OutgoingMessage, Refusal, Verdict } from './message.ts';

/**
 * By a message's strikes: the pings that the link must answer just before the message is sent again. A failing link
 * breaks during these too, which clears all strikes. If it loses packets at random, fewer than one message in ten
 * million collects all four.
 */
const PINGS = [0, 4, 16, 64];
/** The further strikes that it takes to blame a message, once another has shown that the other broker works. */
const PROOFS = 3;
/** This many waiting messages threaten to fill the window. */
const CROWD = MAX_WINDOW / 2;
/** How long a crowd of one name may hold back the others, and how long messages of QoS 0 are raised to QoS 1. */
const NAME_TIMEOUT_MS = 60_000;
const ABOUT_PAYLOAD: readonly Refusal[] = [REASON.payloadFormatInvalid, REASON.packetTooLarge];
const ABOUT_NAME: readonly Refusal[] = [REASON.topicNameInvalid, REASON.retainNotSupported, REASON.qosNotSupported];

/** A name with a message that ends connections. The other broker has accepted nothing of that name since. */
interface ClosingName {
  /** The smallest such payload. The cause may be the size, so smaller ones are not suspected. */
  readonly bytes: number;
  /** How many of its messages were given up. */
  readonly givenUp: number;
}

/** Whether the message, and not the link, ends connections. The other broker may still do that for every message. */
export function closesConnections({ strikes }: OutgoingMessage): boolean {
  return strikes >= PINGS.length;
}

/** Whether it has continued to end connections while others passed. */
export function isBlamed({ proofs }: OutgoingMessage): boolean {
  return proofs >= PROOFS;
}

/** Decides what becomes of a message that the other broker does not accept. It does no I/O. */
export class Refusals {
  readonly #limitMs: number | undefined;
  readonly #names = new Map<string, ClosingName>();
  #accepted = 0;
  #closedOnQos0At = Number.NEGATIVE_INFINITY;
  #raisesQos0Until = Number.NEGATIVE_INFINITY;

  /** `limitMs`, if set, replaces the rules for all refusals that are not about the payload. */
  constructor(limitMs?: number) {
    this.#limitMs = limitMs;
  }

  accepted({ topic }: Publish): void {
    this.#accepted++;
    if (this.#names.size > 0) this.#names.delete(topic);
  }

  /** Records the refusal and its verdict in the message. `all` are the messages in the window. */
  refused(message: OutgoingMessage, answer: Refusal, all: readonly OutgoingMessage[], now: number): Verdict {
    if (answer === 'closed' && (message.proofs > 0 || (closesConnections(message) && this.isOvertaken(message))))
      message.proofs++;
    if (answer === 'closed') message.strikes = this.#strikesOf(message) + 1;
    const verdict = this.#decide(message, answer, all, now);
    message.refusal = { answer, verdict, since: message.refusal?.since ?? now, accepted: this.#accepted };
    message.hasNamePassed = answer === 'closed' && message.hasNamePassed === true;
    if (answer !== 'closed' || !closesConnections(message)) return verdict;
    const { topic, payload } = message.packet;
    const { bytes = Infinity, givenUp = 0 } = this.#names.get(topic) ?? {};
    const name = { bytes: Math.min(bytes, payload.length), givenUp: givenUp + Number(verdict === 'dead-letter') };
    setRecent(this.#names, topic, name);
    return verdict;
  }

  pingsBefore(message: OutgoingMessage): number {
    return PINGS[this.#strikesOf(message)] ?? PINGS[1] ?? 0;
  }

  /** Whether another message was accepted since this one was last refused. */
  isOvertaken({ refusal }: OutgoingMessage): boolean {
    return refusal !== undefined && refusal.accepted < this.#accepted;
  }

  /** The link has failed by itself, or the other broker has recovered, so the strikes so far prove nothing. */
  acquit(all: Iterable<OutgoingMessage>): void {
    for (const message of all) {
      if (message.refusal?.answer !== 'closed' || message.refusal.verdict !== 'retry') continue;
      Object.assign(message, { strikes: 0, proofs: 0, refusal: undefined, hasNamePassed: false });
    }
    for (const [name, { givenUp }] of this.#names) if (givenUp === 0) this.#names.delete(name);
  }

  /** A connection ended just after a message of QoS 0. If that recurs, only acknowledgements can identify the cause. */
  closedOnQos0(now: number): void {
    if (now - this.#closedOnQos0At < NAME_TIMEOUT_MS) this.#raisesQos0Until = now + NAME_TIMEOUT_MS;
    this.#closedOnQos0At = now;
  }

  /** Whether a message of QoS 0 with this name is to be sent with QoS 1. */
  needsAck(name: () => string, now: number): boolean {
    return now < this.#raisesQos0Until || (this.#names.size > 0 && this.#names.has(name()));
  }

  #decide(message: OutgoingMessage, answer: Refusal, all: readonly OutgoingMessage[], now: number): Verdict {
    const forMs = now - (message.refusal?.since ?? now);
    if (ABOUT_PAYLOAD.includes(answer)) return 'dead-letter';
    if (answer === REASON.notAuthorized) return 'hold';
    if (answer === 'closed' && !closesConnections(message)) return 'retry';
    if (this.#limitMs !== undefined && forMs >= this.#limitMs) return 'dead-letter';
    const { topic } = message.packet;
    const [isLate, isOvertaken] = [forMs >= NAME_TIMEOUT_MS, this.isOvertaken(message)];
    if (answer === 'closed') {
      const { givenUp = 0 } = this.#names.get(topic) ?? {};
      // holding its name frees the window, and spaces the attempts, each of which interrupts all names
      const isInTheWay = all.length >= CROWD && isLate && (message.proofs === 0 || this.#limitMs !== undefined);
      if (!message.isHeld && (givenUp > 1 || isInTheWay)) return 'hold';
      if (this.#limitMs === undefined && (givenUp > 0 || isBlamed(message))) return 'dead-letter';
      // the next attempt brings the later held messages, one of which can show whether the other broker accepts any
      const isLast = !all.some((other) => other.packet.topic === topic && !closesConnections(other));
      return message.isHeld && isLast && message.proofs === 0 && isLate ? 'hold' : 'retry';
    }
    if (this.#limitMs !== undefined) return 'retry';
    if (ABOUT_NAME.includes(answer)) return 'dead-letter';
    // a vague reason code may also mean that the other broker can store nothing
    const refused = all.filter((other) => other.refusal !== undefined);
    const ofName = refused.filter(({ packet }) => packet.topic === topic);
    if (ofName.length >= CROWD && !message.hasNamePassed && (isLate || isOvertaken)) return 'dead-letter';
    return refused.length >= CROWD && isLate && isOvertaken ? 'dead-letter' : 'retry';
  }

  /** Of a name that is known to end connections, a message needs only the last strike. */
  #strikesOf({ packet, strikes }: OutgoingMessage): number {
    const name = this.#names.size === 0 ? undefined : this.#names.get(packet.topic);
    return name !== undefined && packet.payload.length >= name.bytes ? Math.max(strikes, PINGS.length - 1) : strikes;
  }
}
