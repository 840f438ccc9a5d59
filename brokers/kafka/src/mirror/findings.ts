/** What a comparison of a source with its mirrors reports. All of it is plain JSON. */

export type Check = 'topics' | 'records' | 'transactions' | 'positions' | 'schemas' | 'settings' | 'clients' | 'state';

export type Answer = 'equal' | 'different' | 'unknown';

export interface Finding {
  readonly check: Check;
  /** `unknown`: the check could not be made. A `note` does not change the answer. */
  readonly kind: 'different' | 'unknown' | 'note';
  /** On a note: the source cannot answer this check. That does not stop a promotion, but its result says so. */
  readonly isUnchecked?: true;
  /** Absent if it concerns all compared topics of the source. */
  readonly topic?: string | undefined;
  /** Where the records first differ. */
  readonly at?: { readonly shard: number; readonly offset: number };
  /** Set if the message names a group or a subject, which not every user may see. */
  readonly group?: string | undefined;
  readonly subject?: string | undefined;
  /** What was found, and what to do. */
  readonly message: string;
}

export function answerOf(findings: readonly Finding[]): Answer {
  if (findings.some(({ kind }) => kind === 'different')) return 'different';
  return findings.some(isProblem) ? 'unknown' : 'equal';
}

export function isProblem({ kind }: Finding): boolean {
  return kind !== 'note';
}
