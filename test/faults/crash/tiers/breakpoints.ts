import type { S3Moment } from '../../../support/servers/s3-proxy.ts';
import type { S3Kind, S3Request } from '../../../support/servers/s3-request.ts';
import { isManifest, objectOf, type Segment, segmentsIn } from './bucket.ts';

/** What a request does to a segment. `list` and `unlist` are writes of a manifest that adds or drops it. */
export type Action = S3Kind | 'list' | 'unlist';

export interface Breakpoint {
  readonly bucket: string;
  readonly action: Action;
  readonly moment: S3Moment;
  /** Matches only copies of a segment that this bucket's manifest lists. */
  readonly from?: string;
  /** Matches only segments for which this returns true. */
  readonly where?: (segment: Segment) => boolean;
}

/** Stops all S3 traffic at a chosen request. Pass {@link pause} to the proxy. */
export class Breakpoints {
  /** By bucket, the segments in the last manifest that was stored. */
  readonly #listed = new Map<string, readonly Segment[]>();
  /** The objects whose upload began after the breakpoint was set. Only these match, because their writer is known. */
  readonly #uploaded = new Set<string>();
  #armed: { readonly breakpoint: Breakpoint; hit(segment: Segment): void } | undefined;
  #stopped: PromiseWithResolvers<void> | undefined;

  /** Resolves when a request matches. That request and all later ones are held until {@link resume}. */
  stopAt(breakpoint: Breakpoint): Promise<Segment> {
    this.#uploaded.clear();
    return new Promise((hit) => {
      this.#armed = { breakpoint, hit };
    });
  }

  resume(): void {
    this.#stopped?.resolve();
    this.#stopped = undefined;
  }

  pause(request: S3Request, moment: S3Moment, body: Buffer): Promise<void> | undefined {
    const { bucket, kind, key } = request;
    if (kind === 'PUT' && isManifest(key)) {
      const before = this.#listed.get(bucket) ?? [];
      const after = segmentsIn(body.toString());
      if (moment === 'done') this.#listed.set(bucket, after);
      for (const { object } of difference(after, before)) this.#check(bucket, 'list', moment, object);
      for (const { object } of difference(before, after)) this.#check(bucket, 'unlist', moment, object);
    } else {
      if (moment === 'asked' && (kind === 'PUT' || kind === 'MULTIPART-BEGIN')) this.#uploaded.add(objectOf(key));
      this.#check(bucket, kind, moment, objectOf(key));
    }
    return this.#stopped?.promise;
  }

  #check(bucket: string, action: Action, moment: S3Moment, object: string): void {
    const [, base, end] = /\/seg\/.*\/(\d+)-(\d+)-e/.exec(object) ?? [];
    if (this.#armed === undefined || end === undefined || !this.#uploaded.has(object)) return;
    const { breakpoint, hit } = this.#armed;
    const segment = { object, base: Number(base), end: Number(end) };
    if (breakpoint.bucket !== bucket || breakpoint.action !== action || breakpoint.moment !== moment) return;
    const { from, where } = breakpoint;
    if (from !== undefined && !this.#listed.get(from)?.some((source) => source.base === segment.base)) return;
    if (where?.(segment) === false) return;
    this.#armed = undefined;
    this.#stopped = Promise.withResolvers();
    hit(segment);
  }
}

function difference(segments: readonly Segment[], others: readonly Segment[]): Segment[] {
  return segments.filter(({ object }) => !others.some((other) => other.object === object));
}
