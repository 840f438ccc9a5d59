import type { Publish } from '../../codec/packet/publish.ts';
import { REASON } from '../../codec/reason-codes.ts';
import { setRecent } from '../recent.ts';
import { MAX_WINDOW } from '../settings.ts';
import type { OutgoingMessage, Refusal, Verdict } from './message.ts';

/**
 * The strikes after which a message, and not the link, is taken to end connections. It is `known` if others pass while
 * it fails, and one with its name or size was blamed. A link is `doubtful` if a message passed at its third attempt.
 */
const STRIKES = { usual: 16, known: 3, doubtful: 128 };
export const SMALL_BYTES = 255; // no broker's size limit is this low
const DOUBT_MS = 600_000;
/** The strikes that it takes to blame a message, once another has shown that the other broker works. */
const PROOFS = 3;
/** This many waiting messages threaten to fill the window. */
const CROWD = MAX_WINDOW / 2;
/** How long a crowd of one name may hold back the others, and how long messages of QoS 0 are raised to QoS 1. */
const NAME_TIMEOUT_MS = 60_000;
const ABOUT_PAYLOAD: readonly Refusal[] = [REASON.payloadFormatInvalid, REASON.packetTooLarge];
const ABOUT_NAME: readonly Refusal[] = [REASON.topicNameInvalid, REASON.retainNotSupported, REASON.qosNotSupported];

/** Decides what becomes of a message that the other broker does not accept. It does no I/O. */
export class Refusals {
  readonly #limitMs: number | undefined;
  /** The number of blamed messages of each name, since the other broker last accepted one of it. */
  readonly #names = new Map<string, number>();
  /** The largest payload that was accepted since the link last failed, and the smallest larger one that was blamed. */
  readonly bytes: { accepted: number; blamed: number } = { accepted: SMALL_BYTES, blamed: Infinity };
  #doubtsLinkUntil = Number.NEGATIVE_INFINITY;
  #accepted = 0;
  #closedOnQos0At = Number.NEGATIVE_INFINITY;
  #raisesQos0Until = Number.NEGATIVE_INFINITY;

  /** `limitMs`, if set, replaces the rules for all refusals that are not about the payload. */
  constructor(limitMs?: number) {
    this.#limitMs = limitMs;
  }

  accepted({ topic, payload }: Publish): void {
    this.#accepted++;
    this.bytes.accepted = Math.max(this.bytes.accepted, payload.length);
    if (payload.length >= this.bytes.blamed) this.bytes.blamed = Infinity;
    if (this.#names.size > 0) this.#names.delete(topic);
  }

  /** Records the refusal and its verdict in the message. `all` are the messages in the window. */
  refused(message: OutgoingMessage, answer: Refusal, all: readonly OutgoingMessage[], now: number): Verdict {
    if (answer === 'closed') this.#strike(message, now);
    const verdict = this.#decide(message, answer, all, now);
    message.refusal = { answer, verdict, since: message.refusal?.since ?? now, accepted: this.#accepted };
    message.hasNamePassed = false;
    return verdict;
  }

  isTooLarge({ payload }: Publish): boolean {
    return payload.length >= this.bytes.blamed;
  }

  /** Whether another message was accepted since this one was last refused. */
  isOvertaken({ refusal }: OutgoingMessage): boolean {
    return refusal !== undefined && refusal.accepted < this.#accepted;
  }

  /** The link has failed by itself, or the other broker has recovered, so the strikes so far prove nothing. */
  acquit(all: Iterable<OutgoingMessage>, now: number): void {
    this.bytes.accepted = SMALL_BYTES;
    for (const message of all) {
      if (message.refusal?.answer !== 'closed' || message.refusal.verdict !== 'retry') continue;
      if (message.strikes > 1 && message.state === 'sent') this.#doubtsLinkUntil = now + DOUBT_MS;
      Object.assign(message, { strikes: 0, proofs: 0, refusal: undefined, finding: undefined });
    }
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

  #strike(message: OutgoingMessage, now: number): void {
    const { topic, payload } = message.packet;
    const isLarge = payload.length > this.bytes.accepted;
    if (this.isOvertaken(message) || (message.finding && message.proofs > 0)) message.proofs++;
    const isKnown = message.proofs > 0 && (this.isTooLarge(message.packet) || (!isLarge && this.#names.has(topic)));
    const needed = STRIKES[now < this.#doubtsLinkUntil ? 'doubtful' : isKnown ? 'known' : 'usual'];
    if (++message.strikes < needed || message.finding === 'blamed') return;
    message.finding = isKnown || message.proofs >= PROOFS ? 'blamed' : 'closing';
    if (message.finding !== 'blamed') return;
    if (isLarge) this.bytes.blamed = Math.min(this.bytes.blamed, payload.length);
    else setRecent(this.#names, topic, (this.#names.get(topic) ?? 0) + 1);
  }

  #decide(message: OutgoingMessage, answer: Refusal, all: readonly OutgoingMessage[], now: number): Verdict {
    const { finding, isHeld, packet } = message;
    const { topic } = packet;
    const forMs = now - (message.refusal?.since ?? now);
    if (ABOUT_PAYLOAD.includes(answer)) return 'dead-letter';
    if (answer === REASON.notAuthorized) return 'hold';
    if (answer === 'closed' && finding === undefined) return 'retry';
    if (this.#limitMs !== undefined && forMs >= this.#limitMs) return 'dead-letter';
    const [isLate, isOvertaken] = [forMs >= NAME_TIMEOUT_MS, this.isOvertaken(message)];
    if (answer === 'closed') {
      const ofName = all.filter((other) => other.packet.topic === topic);
      const large = ofName.filter((other) => this.isTooLarge(other.packet));
      // holding its name frees the window, and spaces the attempts, each of which interrupts all names
      const isInTheWay = finding === 'closing' ? all.length >= CROWD && isLate : large.length >= CROWD;
      if (!isHeld && (isInTheWay || (this.#names.get(topic) ?? 0) > 2)) return 'hold';
      if (finding === 'blamed') return this.#limitMs === undefined ? 'dead-letter' : 'retry';
      // the next attempt brings the later held messages, one of which can show whether the other broker accepts any
      return isHeld && isLate && message.proofs === 0 && ofName.every((other) => other.finding) ? 'hold' : 'retry';
    }
    if (this.#limitMs !== undefined) return 'retry';
    if (ABOUT_NAME.includes(answer)) return 'dead-letter';
    // a vague reason code may also mean that the other broker can store nothing
    const refused = all.filter((other) => other.refusal !== undefined);
    const ofName = refused.filter(({ packet }) => packet.topic === topic);
    if (ofName.length >= CROWD && !message.hasNamePassed && (isLate || isOvertaken)) return 'dead-letter';
    return refused.length >= CROWD && isLate && isOvertaken ? 'dead-letter' : 'retry';
  }
}
