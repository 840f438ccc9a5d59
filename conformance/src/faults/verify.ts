import type { Stored } from '../batches.ts';
import type { EngineCall } from './acts.ts';
import { type Content, type End, FailedCall, type InspectedSegment, type Inspection } from './inspection.ts';

/** Which calls had started, and which had returned, when the power was cut. */
export interface CallProgress {
  readonly begun: ReadonlySet<EngineCall>;
  readonly done: ReadonlySet<EngineCall>;
}

/** @returns a description of the problem, or undefined */
export function verify(acts: readonly EngineCall[], known: CallProgress, seen: Inspection): string | undefined {
  if (seen.refused !== undefined) return `the engine would not open: ${seen.refused.message}`;
  for (const [id, segment] of seen.segments) {
    const segmentCalls = acts.filter((act) => act.id === id);
    const expected = new ExpectedSegment(segmentCalls, known);
    const problem = expected.verify(segment, seen.listed.includes(id));
    if (problem !== undefined) return `segment ${id} ${problem}`;
  }
  const unexpected = seen.listed.find((id) => !seen.segments.has(id));
  return unexpected === undefined ? undefined : `segment ${unexpected} is listed but was never created`;
}

/** The error codes that report damage explicitly. Claiming that the data never existed is not allowed. */
const DAMAGE_CODES = ['CORRUPT', 'SEGMENT_LOST', 'FORMAT_TOO_NEW', 'INSTANCE_CHANGED'];

/**
 * Like {@link verify}, for a disk on which durable data was damaged: whatever is returned must be correct, and anything
 * else must fail with an explicit damage error.
 */
export function verifyDamage(acts: readonly EngineCall[], known: CallProgress, seen: Inspection): string | undefined {
  if (seen.refused !== undefined)
    return seen.refused.is(...DAMAGE_CODES) ? undefined : `the engine would not open: ${seen.refused.message}`;
  for (const [id, segment] of seen.segments) {
    const segmentCalls = acts.filter((act) => act.id === id);
    const problem = new ExpectedSegment(segmentCalls, known).verifyDamaged(segment);
    if (problem !== undefined) return `segment ${id} ${problem}`;
  }
  return undefined;
}

/** The expected state of one segment. */
class ExpectedSegment {
  readonly #acts: readonly EngineCall[];
  readonly #known: CallProgress;

  constructor(acts: readonly EngineCall[], known: CallProgress) {
    this.#acts = acts;
    this.#known = known;
  }

  verify(seen: InspectedSegment, listed: boolean): string | undefined {
    const made = this.#acts.find((act) => act.does === 'create' || act.does === 'ingest');
    const mayExist = made !== undefined && this.#known.begun.has(made) && !this.#completed('delete');
    const mustExist = made !== undefined && this.#known.done.has(made) && !this.#started('delete');
    const gone = isGone(seen.sealed) && isGone(seen.recovered) && isGone(seen.after);
    if (gone) {
      if (mustExist) return `is gone: ${seen.recovered instanceof FailedCall ? seen.recovered.message : ''}`;
      return listed && this.#completed('delete') ? 'was deleted but is still listed' : undefined;
    }
    if (!mayExist)
      return made !== undefined && this.#completed('delete')
        ? 'was deleted but has reappeared'
        : 'exists but was never created';
    // once a delete has started, the segment may or may not exist, but whatever is returned must be correct
    const isDeleting = this.#started('delete');
    return (
      this.#verifyFence(seen, isDeleting) ??
      this.#verifyRecovery(seen, isDeleting) ??
      this.#verifyCheckpoint(seen) ??
      this.#verifyContent(made, seen, isDeleting)
    );
  }

  /** An acknowledged recovery must still fence lower epochs. */
  #verifyFence({ inLowEpoch }: InspectedSegment, isDeleting: boolean): string | undefined {
    const fenced = this.#acts.some((act) => act.does === 'recover' && this.#known.done.has(act));
    if (fenced && !(inLowEpoch instanceof FailedCall)) return 'had been fenced, but was recovered with a lower epoch';
    const higher = this.#started('recover') || this.#acts.some((act) => act.does === 'create' && act.epoch > 1);
    if (!isDeleting && inLowEpoch instanceof FailedCall && !(higher && inLowEpoch.is('FENCED')))
      return `was not recovered: ${inLowEpoch.message}`;
    return undefined;
  }

  #verifyRecovery({ recovered, again, inLowEpoch }: InspectedSegment, isDeleting: boolean): string | undefined {
    if (recovered instanceof FailedCall) return isDeleting ? undefined : `was not recovered: ${recovered.message}`;
    if (again instanceof FailedCall) return `was recovered once, but a second recovery failed: ${again.message}`;
    if (!(inLowEpoch instanceof FailedCall) && inLowEpoch.end !== recovered.end)
      return `was recovered to ${inLowEpoch.end}, and in a later epoch to ${recovered.end}`;
    return again.end === recovered.end ? undefined : `was recovered to ${recovered.end}, and then to ${again.end}`;
  }

  #verifyCheckpoint(seen: InspectedSegment): string | undefined {
    const acts = this.#acts.flatMap((act) => (act.does === 'checkpoint' && this.#known.done.has(act) ? [act] : []));
    const stored = acts.at(-1)?.checkpoint.at ?? -1;
    // a sealed segment may drop its checkpoint
    const isOpen = !this.#started('seal') && !this.#started('recover') && !this.#started('delete');
    const first = firstRecovery(seen);
    if (isOpen && first !== undefined && (first.checkpoint?.at ?? -1) < stored)
      return `has lost its checkpoint at ${stored}`;
    return this.#verifyCheckpointOrigin(seen);
  }

  /** A returned checkpoint must be one that the segment was given. */
  #verifyCheckpointOrigin(seen: InspectedSegment): string | undefined {
    const first = firstRecovery(seen);
    if (first?.checkpoint === undefined) return undefined;
    const { at, state } = first.checkpoint;
    if (at > first.end) return `ends at ${first.end} but has a checkpoint at ${at}`;
    const isGiven = (act: EngineCall) => act.does === 'checkpoint' && act.checkpoint.at === at;
    const given = this.#acts.find((act) => this.#known.begun.has(act) && isGiven(act));
    if (given?.does === 'checkpoint' && Buffer.from(given.checkpoint.state).equals(state)) return undefined;
    return `has a checkpoint at ${at} that it was never given`;
  }

  #verifyContent(made: EngineCall, seen: InspectedSegment, isDeleting: boolean): string | undefined {
    const { sealed, recovered, after, later } = seen;
    if (this.#finalEnd !== undefined && sealed instanceof FailedCall && !isDeleting)
      return `was sealed but cannot be read without a recovery: ${sealed.message}`;
    if (sealed instanceof FailedCall && !isDeleting && !sealed.is('SEGMENT_NOT_SEALED'))
      return `should be open or readable: ${sealed.message}`;
    if (after instanceof FailedCall) return isDeleting ? undefined : `cannot be read after recovery: ${after.message}`;
    for (const content of [sealed, after, later]) {
      if (content === undefined || content instanceof FailedCall) continue;
      const problem = this.#verifyOne(made, content);
      if (problem !== undefined) return problem;
      if (!(recovered instanceof FailedCall) && content.end !== recovered.end)
        return `ends at ${content.end} for a reader, recovery said ${recovered.end}`;
    }
    if (later instanceof FailedCall && !isDeleting) return `cannot be read after another restart: ${later.message}`;
    return undefined;
  }

  verifyDamaged(seen: InspectedSegment): string | undefined {
    const { sealed, recovered, after } = seen;
    const made = this.#acts.find((act) => act.does === 'create' || act.does === 'ingest');
    if (made === undefined) return undefined;
    const open = this.#finalEnd === undefined;
    for (const [content, also] of [
      [sealed, ['SEGMENT_NOT_SEALED']],
      [after, open ? ['SEGMENT_NOT_SEALED'] : []],
    ] as const) {
      if (!(content instanceof FailedCall)) {
        const problem = this.#verifyOne(made, content);
        if (problem !== undefined) return problem;
      } else if (!content.is(...DAMAGE_CODES, ...also))
        return `cannot be read, and the error does not report damage: ${content.message}`;
    }
    if (recovered instanceof FailedCall)
      return recovered.is(...DAMAGE_CODES)
        ? undefined
        : `cannot be recovered, and the error does not report damage: ${recovered.message}`;
    const problem = this.#verifyCheckpointOrigin(seen);
    if (problem !== undefined) return problem;
    return after instanceof FailedCall || after.end === recovered.end
      ? undefined
      : `ends at ${after.end} for a reader, recovery said ${recovered.end}`;
  }

  #verifyOne(made: EngineCall, content: Content): string | undefined {
    if (made.does !== 'create' && made.does !== 'ingest') return undefined;
    if (content.base !== made.base) return `begins at ${content.base}, not at ${made.base}`;
    if (!Buffer.from(content.state).equals(made.state)) return 'has a different state than it was given';
    if (content.indexMismatch !== undefined) return `has an inconsistent index: ${content.indexMismatch}`;
    const settled = this.#finalEnd;
    if (settled !== undefined && content.end !== settled) return `ends at ${content.end} but was sealed at ${settled}`;
    if (made.does === 'ingest') return this.#compare(content, made.batches, made.end);
    const appends = this.#acts.flatMap((act) => (act.does === 'append' ? [act] : []));
    const ends = [made.base, ...appends.filter((act) => this.#known.begun.has(act)).map(endOf)];
    const acknowledged = appends.filter((act) => this.#known.done.has(act)).map(endOf);
    const minEnd = Math.max(made.base, ...acknowledged);
    if (content.end < minEnd) return `ends at ${content.end}, appends up to ${minEnd} were acknowledged`;
    if (!ends.includes(content.end)) return `ends at ${content.end}, where no append ever ended`;
    const batches = appends.flatMap((act) => act.batches).filter(({ next }) => next <= content.end);
    return this.#compare(content, batches, content.end);
  }

  #compare(content: Content, wanted: readonly Stored[], end: number): string | undefined {
    if (content.end !== end) return `ends at ${content.end}, expected ${end}`;
    for (const [i, batch] of wanted.entries()) {
      const found = content.batches[i];
      if (found === undefined) return `ends at ${content.end} but has nothing at offset ${batch.base}`;
      if (found.base !== batch.base || found.next !== batch.next || !found.body.equals(batch.body))
        return `has different data at offset ${batch.base} than was stored`;
    }
    return content.batches.length === wanted.length ? undefined : `has more than was stored, after offset ${end}`;
  }

  /** The final end offset, if a seal, recovery or ingest was acknowledged. */
  get #finalEnd(): number | undefined {
    for (const act of this.#acts) {
      if (!this.#known.done.has(act)) continue;
      if (act.does === 'seal' || act.does === 'recover' || act.does === 'ingest') return act.end;
    }
    return undefined;
  }

  #started(does: EngineCall['does']): boolean {
    return this.#acts.some((act) => act.does === does && this.#known.begun.has(act));
  }

  #completed(does: EngineCall['does']): boolean {
    return this.#acts.some((act) => act.does === does && this.#known.done.has(act));
  }
}

function firstRecovery({ inLowEpoch, recovered }: InspectedSegment): End | undefined {
  if (!(inLowEpoch instanceof FailedCall)) return inLowEpoch;
  return recovered instanceof FailedCall ? undefined : recovered;
}

function endOf(act: Extract<EngineCall, { does: 'append' }>): number {
  return act.batches.at(-1)?.next ?? 0;
}

function isGone(what: unknown): boolean {
  return what instanceof FailedCall && what.is('SEGMENT_UNKNOWN', 'SEGMENT_LOST');
}
