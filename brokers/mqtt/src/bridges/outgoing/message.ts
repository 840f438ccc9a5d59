import type { Publish } from '../../codec/packet/publish.ts';
import { reasonText } from '../client-codec.ts';

/**
 * - `queued`: it is sent in its turn.
 * - `sent`: the other broker has not answered yet.
 * - `releasing`: only its packet id is left, until the PUBCOMP.
 * - `retrying`: it is queued again later.
 * - `holding`, `dead-lettering`: it is being stored, and the local session keeps it until then.
 * - `awaited`: it is from an earlier connection, and the local session has yet to offer it again.
 */
export type State = 'queued' | 'sent' | 'releasing' | 'retrying' | 'holding' | 'dead-lettering' | 'awaited';

/** A reason code, or `closed` if the connection ended while only this message was in flight. */
export type Refusal = number | 'closed';

/** What an attempt at a held message says about its name, if anything. */
export type NameAnswer = 'accepted' | 'unknown' | Refusal | undefined;

export type Verdict = 'retry' | 'hold' | 'dead-letter';

/** One outgoing message, from when the local session offers it until its packet id is free on both sides. */
export interface OutgoingMessage {
  state: State;
  /** As the local session has sent it, and as the other broker gets it. */
  original: Publish;
  packet: Publish;
  /** Its place among the messages of this connection. */
  position: number;
  /** It comes from the log of held messages. */
  isHeld: boolean;
  /** It was in flight when a connection ended, so the other broker may have it. */
  isInDoubt: boolean;
  /** It is in doubt, and may have passed before its name was refused. Holding it unasked could deliver it twice. */
  mustBeResent?: boolean;
  /** It has stayed in the window while later messages with its name were held. */
  isAhead?: boolean;
  /** A later retained message with its name was sent, and must not be replaced. */
  isSuperseded?: boolean;
  /** The connections that ended at this message since the link last failed by itself. */
  strikes: number;
  /** How long the latest of them lasted after it was sent. */
  exposureMs: number;
  /** The number of all its strikes and the time of the first, including those that were forgiven. */
  record?: { readonly at: number; strikes: number };
  /** Its strikes since another message has passed. */
  proofs: number;
  /** `closing`: it has too many strikes for the link to be the cause. `blamed`: others have passed meanwhile. */
  finding?: 'closing' | 'blamed' | undefined;
  /** Its latest refusal. `since` is the time of the first, and `accepted` counts the messages that passed before. */
  refusal?:
    | { readonly answer: Refusal; readonly verdict: Verdict; readonly since: number; readonly accepted: number }
    | undefined;
  /** Another message with its name was accepted since then, as happens under a rate limit. */
  hasNamePassed?: boolean;
  /** When it was sent, or when it is due again. */
  at: number;
}

export function textOf(refusal: Refusal): string {
  return refusal === 'closed' ? 'the other broker closes the connection or does not answer' : reasonText(refusal);
}

/** Any message can be in flight when a link breaks, so one strike says little. */
export function isSuspect({ strikes }: OutgoingMessage): boolean {
  return strikes > 1;
}
