import type { Publish } from '../../codec/packet/publish.ts';
import { REASON } from '../../codec/reason-codes.ts';
import { FAILURE } from '../../session/session.ts';
import { MAX_WINDOW } from '../settings.ts';
import { Culprits, RULE_COUNT, SMALL_BYTES } from './culprits.ts';
import { isSuspect, type NameAnswer, type OutgoingMessage, type Refusal, type Verdict } from './message.ts';

/**
 * The strikes after which a message, and not the link, is taken to end connections. It is `known` if others pass while
 * it fails, and another was just blamed. A link is `doubtful` if a message passed at its third attempt.
 */
const STRIKES = { usual: 16, known: 5, doubtful: 128 };
/** The delay before the next attempt at a suspect. On a doubtful link time may help, as it does under a rate limit. */
const QUICK_MS = { usual: 50, doubtful: 400 };
/** After this many strikes while nothing passes, the other broker may fail on everything: reconnects slow down. */
const MAX_QUICK_STRIKES = 128;
/** How long suspects may keep other messages waiting. */
const JAM_MS = 10_000;
/** A message of QoS 0, or one that was not authorized, may be the cause if the connection ends within this time. */
const BLAME_MS = 2000;
/** A link that lasts this long has not broken at a message: the other broker has left that unanswered. */
const MAX_EXPOSURE_MS = 60_000;
/** A message may test an earlier one only this soon after its strike. Later, the other broker may have recovered. */
const TEST_WITHIN_MS = 30_000;
/** By then, denied messages that are ahead of held ones expire as soon as they are held. */
const MAX_AHEAD_MS = 86_400_000;
const DOUBT_MS = 600_000;
/** The strikes that it takes to blame a message, once another has shown that the other broker works. */
const PROOFS = 3;
/** This many waiting messages threaten to fill the window. */
const CROWD = MAX_WINDOW / 2;
/** How long a crowd of one name may hold back the others, a blame shortens the next, and QoS 0 is raised to QoS 1. */
const NAME_TIMEOUT_MS = 60_000;
const ABOUT_PAYLOAD: readonly Refusal[] = [REASON.payloadFormatInvalid, REASON.packetTooLarge];
const ABOUT_NAME: readonly Refusal[] = [REASON.topicNameInvalid, REASON.retainNotSupported, REASON.qosNotSupported];

/** What the end of a connection means for the next. */
export interface Ending {
  /** A message came closer to its verdict. */
  readonly hasProgressed?: boolean;
  /** The other broker ends the connection for a name that is held. */
  readonly isDenial?: boolean;
  /** The message at which it ended. */
  readonly suspect?: Publish;
  /** Replaces the usual delay before the next connection. */
  readonly delayMs?: number | undefined;
}

/** The messages when a connection ends: those without an answer, those that wait to be sent, and all. */
type Window = Record<'sent' | 'line' | 'all', readonly OutgoingMessage[]> & { readonly isAlone: boolean };

/** Decides what becomes of a message that the other broker does not accept. It does no I/O. */
export class Refusals {
  sentQos0At: number = -Infinity;
  readonly #limitMs: number | undefined;
  readonly #culprits = new Culprits();
  /** The strikes since a message last passed or the link failed by itself, and the time of the first. */
  readonly #streak = { strikes: 0, since: 0 };
  #doubtsLinkUntil = -Infinity;
  #blamedAt = -Infinity;
  #aheadDeniedAt: number | undefined;
  #accepted = 0;
  /** This message may overtake one that ends connections, to test whether the other broker accepts any. */
  #test: { readonly message: OutgoingMessage; readonly until: number } | undefined;
  /** The latest answer, if it was "not authorized". */
  #denial: { readonly at: number; readonly isRetry: boolean } | undefined;
  #closedOnQos0At = -Infinity;
  #raisesQos0Until = -Infinity;

  /** `limitMs`, if set, replaces the rules for all refusals that are not about the payload. */
  constructor(limitMs?: number) {
    this.#limitMs = limitMs;
  }

  answered(message: OutgoingMessage, reason: number, all: Iterable<OutgoingMessage>, now: number): void {
    const isDenied = reason === REASON.notAuthorized;
    this.#denial = isDenied
      ? { at: now, isRetry: !!(message.isHeld || message.mustBeResent || message.isAhead) }
      : undefined;
    if (message.strikes > 0) this.#acquit(all, now);
    if (reason >= FAILURE) return;
    if (message.isAhead) this.#aheadDeniedAt = undefined;
    this.#accepted++;
    this.#streak.strikes = 0;
    this.#culprits.passed(message.packet);
  }

  /** Records the refusal and its verdict in the message. `all` are the messages in the window. */
  refused(message: OutgoingMessage, answer: Refusal, all: readonly OutgoingMessage[], now: number): Verdict {
    if (answer === 'closed') this.#strike(message, all, now);
    const verdict = this.#decide(message, answer, all, now);
    message.refusal = { answer, verdict, since: message.refusal?.since ?? now, accepted: this.#accepted };
    message.hasNamePassed = false;
    return verdict;
  }

  /** `local`: the cause is unrelated to any message. */
  closed(cause: 'peer' | 'denied' | 'local', { sent, isAlone, line, all }: Window, now: number): Ending {
    const [test, denial, { sentQos0At }] = [this.#test?.message, this.#denial, this];
    [this.#test, this.#denial, this.sentQos0At] = [undefined, undefined, -Infinity];
    // mosquitto 2.0.11 closes the connection after it has refused a message. Retries have their own pauses.
    if (cause !== 'local' && denial !== undefined && now - denial.at < BLAME_MS)
      return { hasProgressed: true, isDenial: true, delayMs: denial.isRetry ? QUICK_MS.usual : undefined };
    if (cause !== 'local' && now - sentQos0At < BLAME_MS) this.#closedOnQos0(now);
    const [isDenial, [message]] = [cause === 'denied', sent];
    if (message === undefined && !isDenial) this.#acquit(all, now);
    if (cause === 'local' || message === undefined || !isAlone) return { isDenial };
    const { packet: suspect, finding: before } = message;
    const verdict = this.refused(message, isDenial ? REASON.notAuthorized : 'closed', all, now);
    if (verdict === 'hold' || (verdict === 'dead-letter' && message.isHeld && !this.#culprits.isTooLarge(suspect)))
      return { hasProgressed: true, isDenial: true, suspect };
    if (verdict === 'dead-letter') return { hasProgressed: true, delayMs: QUICK_MS.usual, suspect };
    if (message === test) return { suspect };
    if (message.finding === 'closing' && message.proofs === 0) this.#chooseTest(message, line, now);
    const hasProgressed = before === undefined || this.isBeingProven(message);
    const isLikely = isSuspect(message) || this.#streak.strikes > 1 || now < this.#blamedAt + NAME_TIMEOUT_MS;
    const isUseful = this.#streak.strikes <= MAX_QUICK_STRIKES || now < this.#blamedAt + JAM_MS;
    const isQuick = hasProgressed && isLikely && isUseful;
    const quickMs = QUICK_MS[now < this.#doubtsLinkUntil ? 'doubtful' : 'usual'];
    return { hasProgressed, delayMs: isQuick || this.#test !== undefined ? quickMs : undefined, suspect };
  }

  /** Gives the message up if it exceeds a size limit that the other broker has just shown. */
  skips(message: OutgoingMessage, now: number): boolean {
    if (this.#limitMs !== undefined || !this.#culprits.skips(message.packet, now)) return false;
    message.refusal = { answer: 'closed', verdict: 'dead-letter', since: now, accepted: this.#accepted };
    return true;
  }

  /**
   * While suspects fill the window and nothing passes: the messages to hold, so that others can show whether the other
   * broker works. A suspect stays, and so does a QoS 2 message in doubt, which is safe only under its packet id.
   */
  makeRoom(
    line: readonly OutgoingMessage[],
    byId: ReadonlyMap<number, OutgoingMessage>,
    isBehindHeld: (message: OutgoingMessage) => boolean,
    now: number,
  ): OutgoingMessage[] {
    if (!this.#isJammed(line, now - JAM_MS)) return [];
    // one that is not offered again yet may have to stay
    if ([...byId.values()].some(({ state, isHeld }) => state === 'awaited' && !isHeld)) return [];
    const own = line.filter(({ isHeld, packet }) => !isHeld && packet.qos > 0);
    return [...Map.groupBy(own, ({ packet }) => packet.topic).values()].flatMap((all) => {
      const [first] = all;
      if (!first || (first.strikes === 0 && first.packet.payload.length <= this.#culprits.accepted.ever)) return [];
      const stays = (one: OutgoingMessage): boolean =>
        one.isAhead || (!isBehindHeld(one) && (one.strikes > 0 || (one.isInDoubt && one.packet.qos === 2)));
      const from = all.findLastIndex(stays) + 1;
      // a much smaller one stays as a test
      const to = all.findIndex((one, at) => at >= from && this.#isMuchSmaller(one, first));
      const moved = all.slice(from, to < 0 ? undefined : to);
      for (const one of moved.length > 0 ? all.slice(0, from) : []) one.isAhead = true;
      return moved;
    });
  }

  #isMuchSmaller(one: OutgoingMessage, { packet: { payload } }: OutgoingMessage): boolean {
    return payload.length > this.#culprits.accepted.ever && 4 * one.packet.payload.length < payload.length;
  }

  #isJammed(all: readonly OutgoingMessage[], since: number): boolean {
    const isStuck = this.#streak.strikes >= STRIKES.usual && this.#streak.since <= since;
    return isStuck && all.filter(({ isHeld }) => !isHeld).length >= CROWD;
  }

  mayOvertake(message: OutgoingMessage, now: number): boolean {
    return message === this.#test?.message && now < this.#test.until;
  }

  /** A message that may end the connection is sent alone, so that the end can be attributed. */
  goesAlone(message: OutgoingMessage): boolean {
    return message.strikes > 0 || message === this.#test?.message || this.#culprits.isTooLarge(message.packet);
  }

  /** A large message may share the suspect's fault. It waits for the finding, unless nothing passes instead. */
  waitsFor({ packet: { payload }, record }: OutgoingMessage, message: OutgoingMessage, now: number): boolean {
    if (now - (record?.at ?? 0) > JAM_MS) return false;
    if (this.#streak.strikes >= STRIKES.usual || now < this.#doubtsLinkUntil || isSuspect(message)) return false;
    const { ever } = this.#culprits.accepted;
    return payload.length > ever && message.packet.payload.length > Math.max(ever, payload.length / 4);
  }

  aboutName({ state, refusal, packet }: OutgoingMessage): NameAnswer {
    const isClosing = refusal?.answer === 'closed';
    // the other broker may end connections at every name
    if (state === 'holding') return isClosing ? 'unknown' : refusal?.answer;
    return isClosing && !this.#culprits.isTooLarge(packet) ? 'closed' : 'accepted';
  }

  isBeingProven(message: OutgoingMessage): boolean {
    return message.finding === 'closing' && (message.proofs > 0 || this.#isOvertaken(message));
  }

  /** Whether another message was accepted since this one was last refused. */
  #isOvertaken({ refusal }: OutgoingMessage): boolean {
    return refusal !== undefined && refusal.accepted < this.#accepted;
  }

  /** Whether a message of QoS 0 with this name is to be sent with QoS 1. */
  needsAck(name: () => string, now: number): boolean {
    return now < this.#raisesQos0Until || this.#culprits.hasName(name);
  }

  /** The next message in order, unless that ends connections too, or is as large as one that has failed. */
  #chooseTest(suspect: OutgoingMessage, line: readonly OutgoingMessage[], now: number): void {
    const isEarly = ({ isHeld, isAhead }: OutgoingMessage): boolean => isHeld || isAhead === true;
    const later = line
      .filter(({ packet }) => packet.topic === suspect.packet.topic && packet.qos > 0)
      .filter((one) => !isEarly(suspect) || isEarly(one) || this.#isMuchSmaller(one, suspect));
    const failed = later.flatMap(({ strikes, packet }) => (strikes > 0 ? packet.payload.length : []));
    const limit = Math.min(...failed.filter((bytes) => bytes > SMALL_BYTES));
    const rank = ({ finding, strikes, packet }: OutgoingMessage): number =>
      finding ? strikes : +(packet.payload.length >= limit || this.#culprits.isTooLarge(packet));
    const [message] = later.sort((a, b) => rank(a) - rank(b) || +!a.isAhead - +!b.isAhead || +b.isHeld - +a.isHeld);
    this.#test = message && { message, until: now + TEST_WITHIN_MS };
  }

  /** The link has failed by itself, or the other broker has recovered, so the strikes so far prove nothing. */
  #acquit(all: Iterable<OutgoingMessage>, now: number): void {
    this.#culprits.forgetSizes();
    [this.#streak.strikes, this.#blamedAt] = [0, -Infinity];
    for (const message of all) {
      if (message.refusal?.answer !== 'closed' || message.refusal.verdict !== 'retry') continue;
      if (message.strikes > 1 && message.state === 'sent') this.#doubtsLinkUntil = now + DOUBT_MS;
      Object.assign(message, { strikes: 0, proofs: 0, refusal: undefined, finding: undefined });
    }
  }

  /** A connection ended just after a message of QoS 0. If that recurs, only acknowledgements can identify the cause. */
  #closedOnQos0(now: number): void {
    if (now - this.#closedOnQos0At < NAME_TIMEOUT_MS) this.#raisesQos0Until = now + NAME_TIMEOUT_MS;
    this.#closedOnQos0At = now;
  }

  #strike(message: OutgoingMessage, all: readonly OutgoingMessage[], now: number): void {
    if (message.strikes === 0) this.#culprits.accepted.lately = SMALL_BYTES;
    message.record ??= { at: now, strikes: 0 };
    if (this.#streak.strikes++ === 0) this.#streak.since = now;
    message.exposureMs = now - message.at > MAX_EXPOSURE_MS ? 0 : now - message.at;
    if (this.#isOvertaken(message) || (message.finding && message.proofs > 0)) message.proofs++;
    const isExpected = now < this.#blamedAt + NAME_TIMEOUT_MS || this.#culprits.of(message.packet) !== undefined;
    const isKnown = (message.proofs > 0 && isExpected) || this.#culprits.isNearLimit(message.packet);
    const needed = STRIKES[now < this.#doubtsLinkUntil ? 'doubtful' : isKnown ? 'known' : 'usual'];
    // a link that often fails by itself would forgive them forever
    const isPersistent = ++message.record.strikes > STRIKES.doubtful;
    if (++message.strikes < (isPersistent ? 2 : needed) || message.finding === 'blamed') return;
    message.finding = isKnown || message.proofs >= PROOFS ? 'blamed' : 'closing';
    if (message.finding !== 'blamed') return;
    this.#blamedAt = now;
    this.#culprits.blame(message.packet, all, now);
  }

  #decide(message: OutgoingMessage, answer: Refusal, all: readonly OutgoingMessage[], now: number): Verdict {
    const { finding, isHeld, packet } = message;
    const { topic } = packet;
    const forMs = now - (message.refusal?.since ?? now);
    if (ABOUT_PAYLOAD.includes(answer)) return 'dead-letter';
    // holding it would put it behind the later ones
    if (answer === REASON.notAuthorized && message.isAhead) this.#aheadDeniedAt ??= now;
    if (answer === REASON.notAuthorized)
      return message.isAhead && now - (this.#aheadDeniedAt ?? now) < MAX_AHEAD_MS ? 'retry' : 'hold';
    const mayHold = !isHeld && !message.mustBeResent && !message.isAhead;
    // the suspects of many names fill the window by themselves
    const isJammed = packet.qos === 1 && mayHold && isSuspect(message) && this.#isJammed(all, now - 2 * JAM_MS);
    if (answer === 'closed' && isJammed && finding !== 'blamed') return 'hold';
    if (answer === 'closed' && finding === undefined) return 'retry';
    if (this.#limitMs !== undefined && forMs >= this.#limitMs) return 'dead-letter';
    const [isLate, isOvertaken] = [forMs >= NAME_TIMEOUT_MS, this.#isOvertaken(message)];
    if (answer === 'closed') {
      const ofName = all.filter((other) => other.packet.topic === topic);
      const { bytes, count = 0 } = this.#culprits.of(packet) ?? {};
      // holding its name spaces the attempts, each of which interrupts all names
      if (mayHold && (bytes === 0 ? count >= RULE_COUNT : this.#limitMs !== undefined && ofName.length >= CROWD))
        return 'hold';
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
