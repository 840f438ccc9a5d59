import type { Stored } from '../batches.ts';
import type { Act } from './acts.ts';
import { type Content, type End, Refusal, type Seen, type SeenSegment } from './seen.ts';

/** Which calls had started, and which had returned, when the power was cut. */
export interface Known {
  readonly begun: ReadonlySet<Act>;
  readonly done: ReadonlySet<Act>;
}

/** @returns a description of the problem, or undefined */
export function verify(acts: readonly Act[], known: Known, seen: Seen): string | undefined {
  if (seen.refused !== undefined) return `the engine would not open: ${seen.refused.message}`;
  for (const [id, segment] of seen.segments) {
    const ofIt = acts.filter((act) => act.id === id);
    const expected = new Expected(ofIt, known);
    const wrong = expected.verify(segment, seen.listed.includes(id));
    if (wrong !== undefined) return `segment ${id} ${wrong}`;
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
export function verifyDamage(acts: readonly Act[], known: Known, seen: Seen): string | undefined {
  if (seen.refused !== undefined)
    return seen.refused.is(...DAMAGE_CODES) ? undefined : `the engine would not open: ${seen.refused.message}`;
  for (const [id, segment] of seen.segments) {
    const ofIt = acts.filter((act) => act.id === id);
    const wrong = new Expected(ofIt, known).verifyDamaged(segment);
    if (wrong !== undefined) return `segment ${id} ${wrong}`;
  }
  return undefined;
}

/** The expected state of one segment. */
class Expected {
  readonly #acts: readonly Act[];
  readonly #known: Known;

  constructor(acts: readonly Act[], known: Known) {
    this.#acts = acts;
    this.#known = known;
  }

  verify(seen: SeenSegment, listed: boolean): string | undefined {
    const made = this.#acts.find((act) => act.does === 'create' || act.does === 'ingest');
    const mayBe = made !== undefined && this.#known.begun.has(made) && !this.#completed('delete');
    const mustBe = made !== undefined && this.#known.done.has(made) && !this.#started('delete');
    const gone = isGone(seen.sealed) && isGone(seen.recovered) && isGone(seen.after);
    if (gone) {
      if (mustBe) return `is gone: ${seen.recovered instanceof Refusal ? seen.recovered.message : ''}`;
      return listed && this.#completed('delete') ? 'was deleted but is still listed' : undefined;
    }
    if (!mayBe)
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
  #verifyFence({ inLowEpoch }: SeenSegment, isDeleting: boolean): string | undefined {
    const fenced = this.#acts.some((act) => act.does === 'recover' && this.#known.done.has(act));
    if (fenced && !(inLowEpoch instanceof Refusal)) return 'had been fenced, but was recovered with a lower epoch';
    const higher = this.#started('recover') || this.#acts.some((act) => act.does === 'create' && act.epoch > 1);
    if (!isDeleting && inLowEpoch instanceof Refusal && !(higher && inLowEpoch.is('FENCED')))
      return `was not recovered: ${inLowEpoch.message}`;
    return undefined;
  }

  #verifyRecovery({ recovered, again, inLowEpoch }: SeenSegment, isDeleting: boolean): string | undefined {
    if (recovered instanceof Refusal) return isDeleting ? undefined : `was not recovered: ${recovered.message}`;
    if (again instanceof Refusal) return `was recovered once, but a second recovery failed: ${again.message}`;
    if (!(inLowEpoch instanceof Refusal) && inLowEpoch.end !== recovered.end)
      return `was recovered to ${inLowEpoch.end}, and in a later epoch to ${recovered.end}`;
    return again.end === recovered.end ? undefined : `was recovered to ${recovered.end}, and then to ${again.end}`;
  }

  #verifyCheckpoint(seen: SeenSegment): string | undefined {
    const acts = this.#acts.flatMap((act) => (act.does === 'checkpoint' && this.#known.done.has(act) ? [act] : []));
    const stored = acts.at(-1)?.checkpoint.at ?? -1;
    // a sealed segment may drop its checkpoint
    const isOpen = !this.#started('seal') && !this.#started('recover') && !this.#started('delete');
    const first = firstRecovery(seen);
    if (isOpen && first !== undefined && (first.checkpoint?.at ?? -1) < stored)
      return `has lost its checkpoint at ${stored}`;
    return this.#verifyOrigin(seen);
  }

  /** A returned checkpoint must be one that the segment was given. */
  #verifyOrigin(seen: SeenSegment): string | undefined {
    const first = firstRecovery(seen);
    if (first?.checkpoint === undefined) return undefined;
    const { at, state } = first.checkpoint;
    if (at > first.end) return `ends at ${first.end} but has a checkpoint at ${at}`;
    const isGiven = (act: Act) => act.does === 'checkpoint' && act.checkpoint.at === at;
    const given = this.#acts.find((act) => this.#known.begun.has(act) && isGiven(act));
    if (given?.does === 'checkpoint' && Buffer.from(given.checkpoint.state).equals(state)) return undefined;
    return `has a checkpoint at ${at} that it was never given`;
  }

  #verifyContent(made: Act, seen: SeenSegment, isDeleting: boolean): string | undefined {
    const { sealed, recovered, after, later } = seen;
    if (this.#settledEnd !== undefined && sealed instanceof Refusal && !isDeleting)
      return `was sealed but cannot be read without a recovery: ${sealed.message}`;
    if (sealed instanceof Refusal && !isDeleting && !sealed.is('SEGMENT_NOT_SEALED'))
      return `should be open or readable: ${sealed.message}`;
    if (after instanceof Refusal) return isDeleting ? undefined : `cannot be read after recovery: ${after.message}`;
    for (const content of [sealed, after, later]) {
      if (content === undefined || content instanceof Refusal) continue;
      const wrong = this.#verifyOne(made, content);
      if (wrong !== undefined) return wrong;
      if (!(recovered instanceof Refusal) && content.end !== recovered.end)
        return `ends at ${content.end} for a reader, recovery said ${recovered.end}`;
    }
    if (later instanceof Refusal && !isDeleting) return `cannot be read after another restart: ${later.message}`;
    return undefined;
  }

  verifyDamaged(seen: SeenSegment): string | undefined {
    const { sealed, recovered, after } = seen;
    const made = this.#acts.find((act) => act.does === 'create' || act.does === 'ingest');
    if (made === undefined) return undefined;
    const open = this.#settledEnd === undefined;
    for (const [content, also] of [
      [sealed, ['SEGMENT_NOT_SEALED']],
      [after, open ? ['SEGMENT_NOT_SEALED'] : []],
    ] as const) {
      if (!(content instanceof Refusal)) {
        const wrong = this.#verifyOne(made, content);
        if (wrong !== undefined) return wrong;
      } else if (!content.is(...DAMAGE_CODES, ...also))
        return `cannot be read, and the error does not report damage: ${content.message}`;
    }
    if (recovered instanceof Refusal)
      return recovered.is(...DAMAGE_CODES)
        ? undefined
        : `cannot be recovered, and the error does not report damage: ${recovered.message}`;
    const wrong = this.#verifyOrigin(seen);
    if (wrong !== undefined) return wrong;
    return after instanceof Refusal || after.end === recovered.end
      ? undefined
      : `ends at ${after.end} for a reader, recovery said ${recovered.end}`;
  }

  #verifyOne(made: Act, content: Content): string | undefined {
    if (made.does !== 'create' && made.does !== 'ingest') return undefined;
    if (content.base !== made.base) return `begins at ${content.base}, not at ${made.base}`;
    if (!Buffer.from(content.state).equals(made.state)) return 'has a different state than it was given';
    if (content.misled !== undefined) return `has an inconsistent index: ${content.misled}`;
    const settled = this.#settledEnd;
    if (settled !== undefined && content.end !== settled) return `ends at ${content.end} but was sealed at ${settled}`;
    if (made.does === 'ingest') return this.#compare(content, made.batches, made.end);
    const appends = this.#acts.flatMap((act) => (act.does === 'append' ? [act] : []));
    const ends = [made.base, ...appends.filter((act) => this.#known.begun.has(act)).map(endOf)];
    const acknowledged = appends.filter((act) => this.#known.done.has(act)).map(endOf);
    const least = Math.max(made.base, ...acknowledged);
    if (content.end < least) return `ends at ${content.end}, appends up to ${least} were acknowledged`;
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
  get #settledEnd(): number | undefined {
    for (const act of this.#acts) {
      if (!this.#known.done.has(act)) continue;
      if (act.does === 'seal' || act.does === 'recover' || act.does === 'ingest') return act.end;
    }
    return undefined;
  }

  #started(does: Act['does']): boolean {
    return this.#acts.some((act) => act.does === does && this.#known.begun.has(act));
  }

  #completed(does: Act['does']): boolean {
    return this.#acts.some((act) => act.does === does && this.#known.done.has(act));
  }
}

function firstRecovery({ inLowEpoch, recovered }: SeenSegment): End | undefined {
  if (!(inLowEpoch instanceof Refusal)) return inLowEpoch;
  return recovered instanceof Refusal ? undefined : recovered;
}

function endOf(act: Extract<Act, { does: 'append' }>): number {
  return act.batches.at(-1)?.next ?? 0;
}

function isGone(what: unknown): boolean {
  return what instanceof Refusal && what.is('SEGMENT_UNKNOWN', 'SEGMENT_LOST');
}
