/**
 * The smallest complete engine, used by docs/reference/plug-ins/writing-an-engine.md. It keeps its segments in memory.
 */
import {
  defineEngine,
  ENGINE_API_VERSION,
  type EngineContext,
  forEachBatch,
  headerDigest,
  nextOffset,
  type SegmentReader,
  type SegmentWriter,
  type StorageEngine,
  StorageError,
} from '@robustmq/core/engine';

interface Stored {
  readonly bytes: Uint8Array;
  readonly base: number;
  readonly next: number;
  readonly maxTimestamp: number;
}

interface Segment {
  readonly id: string;
  readonly base: number;
  readonly state: Uint8Array;
  readonly uid?: string;
  readonly batches: Stored[];
  end: number;
  epoch: number;
  sealed: boolean;
  fenced: boolean;
}

function open(ctx: EngineContext): StorageEngine {
  const segments = new Map<string, Segment>();

  const find = (id: string): Segment => {
    const segment = segments.get(id);
    // The segment may have existed before this process started, so report it as lost, not as unknown.
    if (segment === undefined) throw new StorageError('SEGMENT_LOST', 'the segment is not in memory', { where: id });
    return segment;
  };

  return {
    incarnation: ctx.random.uuid(),

    // With this method, core never calls `create` or `ingest` for an id that is taken.
    async existing(id) {
      const segment = segments.get(id);
      return segment && { uid: segment.uid, ...resultOf(segment) };
    },

    async create(id, { base, epoch, state }) {
      const segment = { id, base, epoch, state: copyOf(state), batches: [], end: base, sealed: false, fenced: false };
      segments.set(id, segment);
      return writerOf(segment);
    },

    async recover(id, { epoch }) {
      const segment = find(id);
      if (epoch < segment.epoch)
        throw new StorageError('FENCED', `owned by epoch ${segment.epoch}`, { where: id, outcome: 'none' });
      Object.assign(segment, { epoch, fenced: true, sealed: true });
      return { end: segment.end };
    },

    async ingest(id, { base, end, epoch, state, uid }, source) {
      const fresh = { id, base, epoch, state: copyOf(state), uid, batches: [], end: base, sealed: true, fenced: true };
      for await (const chunk of source) put(fresh, chunk);
      fresh.end = end;
      // The segment becomes visible only once it is complete.
      segments.set(id, fresh);
      return resultOf(fresh);
    },

    async openReader(id) {
      const segment = find(id);
      if (!segment.sealed) throw new StorageError('SEGMENT_NOT_SEALED', 'still being written', { where: id });
      return readerOf(segment);
    },

    async delete(id) {
      const segment = segments.get(id);
      if (segment !== undefined) segment.fenced = true;
      segments.delete(id);
    },

    async list({ prefix, after, limit }) {
      const ids = [...segments.keys()].filter((id) => id.startsWith(prefix) && (after === undefined || id > after));
      return ids.sort().slice(0, limit);
    },

    async close() {
      segments.clear();
    },
  };
}

function readerOf(segment: Segment): SegmentReader {
  return {
    offsets: () => ({ base: segment.base, committed: segment.end, end: segment.end, sealed: segment.sealed }),
    state: async () => segment.state,
    async read(from, { maxBytes }) {
      const first = segment.batches.findIndex(({ next }) => next > from);
      if (first < 0) return { bytes: new Uint8Array(0), next: segment.end };
      let last = first;
      let bytes = segment.batches[first]?.bytes.length ?? 0;
      for (let i = first + 1; i < segment.batches.length; i++) {
        bytes += segment.batches[i]?.bytes.length ?? 0;
        if (bytes > maxBytes) break;
        last = i;
      }
      const found = segment.batches.slice(first, last + 1);
      return { bytes: Buffer.concat(found.map((each) => each.bytes)), next: found.at(-1)?.next ?? segment.end };
    },
    offsetForTimestamp: async (time) => segment.batches.find(({ maxTimestamp }) => maxTimestamp >= time)?.base,
    async close() {},
  };
}

function writerOf(segment: Segment): SegmentWriter {
  const refuseFenced = (): void => {
    // Nothing of this call was applied, so the outcome is "none".
    if (segment.fenced) throw new StorageError('FENCED', 'taken over', { where: segment.id, outcome: 'none' });
  };
  return {
    ...readerOf(segment),
    async append(batches, { base }) {
      refuseFenced();
      if (base !== segment.end) throw new StorageError('OFFSET_MISMATCH', `${segment.end} is next`);
      for (const batch of batches) put(segment, batch);
      return { next: segment.end };
    },
    // Appends complete immediately, so there is always capacity.
    ready: () => undefined,
    async flush() {},
    async seal() {
      refuseFenced();
      segment.sealed = true;
      return { end: segment.end };
    },
  };
}

/** Copies the batches, because the caller reuses its buffer after the call. */
function put(segment: Segment, chunk: Uint8Array): void {
  forEachBatch(chunk, (header, at) => {
    const bytes = copyOf(chunk.subarray(at, at + header.bytes));
    const { baseOffset: base, maxTimestamp } = header;
    segment.batches.push({ bytes, base, next: nextOffset(header), maxTimestamp });
    segment.end = nextOffset(header);
  });
}

/** `bytes.slice()` would not copy: on a Buffer, it returns a view of the same memory. */
function copyOf(bytes: Uint8Array): Uint8Array {
  return new Uint8Array(bytes);
}

function resultOf({ batches }: Segment): { bytes: number; crc: number } {
  return {
    bytes: batches.reduce((sum, { bytes }) => sum + bytes.length, 0),
    crc: batches.reduce((crc, { bytes }) => headerDigest(crc, bytes), 0),
  };
}

export default defineEngine({
  name: 'tiny',
  apiVersion: ENGINE_API_VERSION,
  version: '0.1.0',
  configSchema: { type: 'object', additionalProperties: false, properties: {} },
  capabilities: { durability: 'none', placement: 'node', append: true, maxBatchBytes: 1024 * 1024 },
  open: async (ctx) => open(ctx),
});
