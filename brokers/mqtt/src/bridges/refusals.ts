import type { Publish } from '../codec/packet/publish.ts';
import { REASON } from '../codec/reason-codes.ts';
import { setRecent } from './recent.ts';
import { MAX_WINDOW } from './settings.ts';

/** After this many lost connections with only one message in flight, that message is set aside. */
const MAX_STRIKES = 2;
/** How often a message must fail while others pass, if there are signs that the link itself fails. */
const PROOFS_IN_DOUBT = 8;
/** This many messages that are set aside threaten to fill the window. */
const CROWD = MAX_WINDOW / 2;
/** How long a crowd of one name may hold back the others, and how long a name is blocked. */
const NAME_TIMEOUT_MS = 60_000;
/** How long a message may end connections while no other message shows that the other broker works. */
const CLOSING_TIMEOUT_MS = 300_000;
const ABOUT_PAYLOAD: readonly Answer[] = [REASON.payloadFormatInvalid, REASON.packetTooLarge];
const ABOUT_NAME: readonly Answer[] = [REASON.topicNameInvalid, REASON.retainNotSupported, REASON.qosNotSupported];

/** A reason code, or the end of the connection while only this message was in flight. */
export type Answer = number | 'closed';

interface Suspect {
  readonly name: string;
  readonly bytes: number;
  strikes: number;
  struckAt?: number;
  /** The strikes that followed the acceptance of another message. */
  proofs: number;
  /** A message with its name and at least its size was accepted meanwhile. */
  hasLikePassed?: boolean;
  /** Monotonic times of the refusal that set it aside, and of the latest. */
  first?: number;
  last?: number;
  /** The number of accepted messages at its latest refusal. */
  accepted: number;
  /** Another message with its name was accepted since its latest refusal, as happens under a rate limit. */
  hasNamePassed?: boolean;
  isFinal?: boolean;
  isSuperseded?: boolean;
}

/** A name for which the other broker has accepted nothing since it last ended a connection. */
interface SuspectName {
  readonly strikes: number;
  /** The smallest payload that ended one. The cause may be the size, so smaller ones are not suspected. */
  readonly bytes: number;
  readonly givenUp: number;
  readonly blockedUntil: number;
}

/**
 * Decides which outgoing messages the other broker refuses for good. It does no I/O, and outlives connections. Messages
 * are identified by their packet ids, which the local session keeps until they are acknowledged.
 *
 * A closed connection or a vague reason code may also mean that the other broker can store nothing. Such a refusal is
 * therefore blamed on the message when another one was accepted between two attempts.
 */
export class Refusals {
  /** A connection failed with messages in flight, so repeated messages are sent one at a time. */
  isProbing = false;
  /** The packet id of the message on which the other broker disconnected with "not authorized". */
  denied: number | undefined;
  readonly #limitMs: number | undefined;
  readonly #suspects = new Map<number, Suspect>();
  readonly #names = new Map<string, SuspectName>();
  #accepted = 0;
  /** When a connection last ended on a message that was accepted later. */
  #linkFailedAt = Number.NEGATIVE_INFINITY;
  #closedOnQos0At = Number.NEGATIVE_INFINITY;
  #probesQos0Until = Number.NEGATIVE_INFINITY;

  /** `limitMs`, if set, replaces the rules for all refusals that are not about the payload. */
  constructor(limitMs?: number) {
    this.#limitMs = limitMs;
  }

  accepted({ packetId, topic, payload }: Publish): void {
    this.#accepted++;
    this.#linkFailedAt = Math.max(this.#linkFailedAt, this.#suspects.get(packetId)?.struckAt ?? -Infinity);
    for (const suspect of this.#suspects.values()) {
      if (suspect.name !== topic) continue;
      suspect.hasNamePassed = true;
      suspect.hasLikePassed ||= payload.length >= suspect.bytes;
    }
    if (this.#names.size > 0 && payload.length >= (this.#names.get(topic)?.bytes ?? 0)) this.#names.delete(topic);
  }

  refused(packet: Publish, answer: Answer, now: number): void {
    const suspect = this.#suspectFor(packet);
    const isSingledOut = suspect.first !== undefined && suspect.accepted < this.#accepted;
    suspect.accepted = this.#accepted;
    if (answer !== 'closed' || ++suspect.strikes >= MAX_STRIKES) {
      suspect.first ??= now;
      suspect.last = now;
    }
    const forMs = this.refusedForMs(packet);
    const isLate = forMs >= NAME_TIMEOUT_MS;
    const isOfCrowd = !suspect.hasNamePassed && this.#countOf(packet.topic) >= CROWD;
    const fillsWindow = isLate && isOfCrowd;
    const isInTheWay = isSingledOut && (isOfCrowd || (isLate && this.#suspects.size >= CROWD));
    suspect.hasNamePassed = false;
    if (ABOUT_PAYLOAD.includes(answer)) suspect.isFinal = true;
    else if (this.#limitMs !== undefined) suspect.isFinal = forMs >= this.#limitMs;
    else if (answer === 'closed') {
      const isInDoubt = suspect.hasLikePassed || now - this.#linkFailedAt < NAME_TIMEOUT_MS;
      const isToBlame = isSingledOut && (!isInDoubt || ++suspect.proofs >= PROOFS_IN_DOUBT);
      suspect.struckAt = now;
      suspect.isFinal = isToBlame || fillsWindow || forMs >= CLOSING_TIMEOUT_MS;
      this.#strikeName(packet, isToBlame && !suspect.hasLikePassed, now);
      if (fillsWindow) for (const other of this.#suspects.values()) other.isFinal ||= other.name === packet.topic;
    } else suspect.isFinal = ABOUT_NAME.includes(answer) || fillsWindow || isInTheWay;
  }

  /** A connection ended just after a message of QoS 0. If that recurs, only acknowledgements can identify the cause. */
  closedOnQos0(now: number): void {
    if (now - this.#closedOnQos0At < NAME_TIMEOUT_MS) this.#probesQos0Until = now + NAME_TIMEOUT_MS;
    this.#closedOnQos0At = now;
  }

  /** Whether a message of QoS 0 with this name is to be sent with QoS 1. */
  needsAck(name: () => string, now: number): boolean {
    return now < this.#probesQos0Until || (this.#names.size > 0 && this.#names.has(name()));
  }

  isFinal(packet: Publish, now: number): boolean {
    return this.#suspects.get(packet.packetId)?.isFinal === true || now < (this.#nameOf(packet)?.blockedUntil ?? now);
  }

  /** Whether the message would probably end the connection, because it or two others with its name have. */
  mayClose(packet: Publish): boolean {
    return this.strikesOf(packet) >= MAX_STRIKES || (this.#nameOf(packet)?.strikes ?? 0) >= 2 * MAX_STRIKES;
  }

  /** The message is set aside, perhaps only because of its name. */
  setAside(packet: Publish, now: number): void {
    this.#suspectFor(packet).first ??= now;
  }

  /** Whether another message was accepted since this one was last refused or set aside. */
  isOvertaken({ packetId }: Publish): boolean {
    return (this.#suspects.get(packetId)?.accepted ?? this.#accepted) < this.#accepted;
  }

  strikesOf({ packetId }: Publish): number {
    return this.#suspects.get(packetId)?.strikes ?? 0;
  }

  /** The time from when a message was set aside to its latest refusal. */
  refusedForMs({ packetId }: Publish): number {
    const { first = 0, last = first } = this.#suspects.get(packetId) ?? {};
    return last - first;
  }

  /** A later retained message with its name was accepted, and must not be replaced. */
  supersede(packet: Publish): void {
    this.#suspectFor(packet).isSuperseded = true;
  }

  isSuperseded({ packetId }: Publish): boolean {
    return this.#suspects.get(packetId)?.isSuperseded === true;
  }

  forget(packetId: number): void {
    this.#suspects.delete(packetId);
    if (this.denied === packetId) this.denied = undefined;
  }

  clear(): void {
    this.isProbing = false;
    this.#suspects.clear();
  }

  #suspectFor({ packetId, topic, payload }: Publish): Suspect {
    const suspect = this.#suspects.get(packetId) ?? {
      name: topic,
      bytes: payload.length,
      strikes: 0,
      proofs: 0,
      accepted: this.#accepted,
    };
    this.#suspects.set(packetId, suspect);
    return suspect;
  }

  #countOf(name: string): number {
    return [...this.#suspects.values()].filter((suspect) => suspect.name === name).length;
  }

  /** Each message that is given up costs connections, so the second in a row blocks its name. */
  #strikeName({ topic, payload }: Publish, isGivenUp: boolean, now: number): void {
    const before = this.#names.get(topic) ?? { strikes: 0, bytes: payload.length, givenUp: 0, blockedUntil: now };
    setRecent(this.#names, topic, {
      strikes: before.strikes + 1,
      bytes: Math.min(before.bytes, payload.length),
      givenUp: before.givenUp + Number(isGivenUp),
      blockedUntil: isGivenUp && before.givenUp > 0 ? now + NAME_TIMEOUT_MS : before.blockedUntil,
    });
  }

  #nameOf({ topic, payload }: Publish): SuspectName | undefined {
    const name = this.#names.size === 0 ? undefined : this.#names.get(topic);
    return name !== undefined && payload.length >= name.bytes ? name : undefined;
  }
}
