import {
  type Isolation,
  type SegmentReader,
  type Shard,
  type Storage,
  StorageError,
  type TransactionEnd,
} from '@robustmq/core';
import { peekAtOwner } from '@robustmq/core/internal/cluster';
import { encodeNodeMessage } from '@robustmq/core/internal/runtime';
import { instanceAt } from '@robustmq/core/internal/shard';
import type { Body } from '../frame.ts';
import type { NodeLinks } from '../node-links.ts';
import type { Call } from '../services.ts';
import { decodeMessage, type Json, numberIn, textIn } from './message.ts';
import { APPEND, QUERY, READ, SEGMENT_QUERY, SEGMENT_READ, WAIT } from './services.ts';

/** Maximum size of one response. A single batch may exceed it. */
const MAX_READ_BYTES = 16 * 1024 * 1024;
const MAX_WAIT_MS = 10 * 60_000;

/** Lets other nodes use the shards that this one owns, and the segments on its disk. */
export function serveStorage(links: Pick<NodeLinks, 'serve'>, storage: Storage): void {
  const shardIn = (json: Json): Promise<Shard> =>
    storage.shardFor(textIn(json, 'topic'), numberIn(json, 'shard'), numberIn(json, 'epoch'));

  links.serve(APPEND, async (request) => {
    const { json, data } = decodeMessage(request);
    const shard = await shardIn(json);
    return encodeNodeMessage({ ...(await shard.append(batchesIn(json, data))) });
  });

  links.serve(READ, async (request, _from, call) => {
    const { json } = decodeMessage(request);
    return read(storage, await shardIn(json), json, call);
  });

  links.serve(QUERY, async (request) => {
    const { json } = decodeMessage(request);
    // `shardFor` would wait for a deleted topic to return
    const deleted = json.what === 'peek' ? storage.keptTopic(textIn(json, 'topic')) : undefined;
    const shard = deleted ? storage.ownShard(deleted, numberIn(json, 'shard')) : await shardIn(json);
    return encodeNodeMessage({ answer: await handleQuery(shard, json) });
  });

  links.serve(WAIT, async (request, _from, { signal }) => {
    const { json } = decodeMessage(request);
    const asked = Array.isArray(json.positions) ? (json.positions as readonly Json[]) : [];
    const positions = await Promise.all(
      asked.map(async (one) => ({ shard: await shardIn(one), from: numberIn(one, 'from'), ...isolationIn(one) })),
    );
    await storage.wait(positions, { maxWaitMs: waitIn(json), signal });
    return [];
  });

  serveSegments(links, storage);
}

async function read(storage: Storage, shard: Shard, json: Json, { signal, room }: Call): Promise<Body> {
  const from = numberIn(json, 'from');
  const maxBytes = Math.min(numberIn(json, 'maxBytes'), MAX_READ_BYTES);
  const maxWaitMs = waitIn(json);
  const isolation = isolationIn(json);
  // this opens the shard, after which the instance to read from is known
  const { committed } = await shard.offsets();
  // wait before reserving memory, since thousands of reads may be waiting
  if (maxWaitMs > 0 && from <= committed) await storage.wait([{ shard, from, ...isolation }], { maxWaitMs, signal });
  await room(maxBytes, instanceAt(shard, from));
  const { chunks, next, offsets, aborted } = await shard.read(from, { maxBytes, signal, ...isolation });
  return encodeNodeMessage({ next, offsets, aborted }, chunks);
}

/** Handles the shard calls whose request and response are both small. */
function handleQuery(shard: Shard, json: Json): Promise<unknown> | undefined {
  const [what, argument] = [textIn(json, 'what'), json.with as unknown];
  switch (what) {
    case 'offsets':
      return shard.offsets();
    case 'peek':
      return peekAtOwner(shard, Number(argument));
    case 'segments':
      return shard.segments();
    case 'offsetForTimestamp':
      return shard.offsetForTimestamp(Number(argument));
    case 'endOffsetForEpoch':
      return shard.endOffsetForEpoch(Number(argument));
    case 'acceptLosses':
      return shard.acceptLosses();
    case 'trim':
      return shard.trim(Number(argument), json.isRequested === true);
    case 'endTransaction':
      return shard.endTransaction(argument as TransactionEnd); // core validates it
    default:
      throw new StorageError('NOT_SUPPORTED', `this node does not support the shard operation ${what}`);
  }
}

function serveSegments(links: Pick<NodeLinks, 'serve'>, storage: Storage): void {
  const withReader = async <T>(json: Json, use: (reader: SegmentReader) => Promise<T>): Promise<T> => {
    const reader = await storage.openSegment(textIn(json, 'instance'), textIn(json, 'id'));
    try {
      return await use(reader);
    } finally {
      reader.close().catch(() => {}); // it was only read, so a failed close is harmless
    }
  };

  links.serve(SEGMENT_READ, async (request, _from, { signal, room }) => {
    const { json } = decodeMessage(request);
    const maxBytes = Math.min(numberIn(json, 'maxBytes'), MAX_READ_BYTES);
    await room(maxBytes, textIn(json, 'instance'));
    return withReader(json, async (reader) => {
      const { bytes, next } = await reader.read(numberIn(json, 'from'), { maxBytes, signal });
      return encodeNodeMessage({ next }, [bytes]);
    });
  });

  links.serve(SEGMENT_QUERY, async (request) => {
    const { json } = decodeMessage(request);
    return withReader(json, async (reader) => {
      if (json.what === 'offsets') return encodeNodeMessage({ answer: reader.offsets() });
      if (json.what === 'state') return encodeNodeMessage({}, [await reader.state()]);
      return encodeNodeMessage({ answer: await reader.offsetForTimestamp(numberIn(json, 'timestamp')) });
    });
  });
}

/** @throws INVALID_ARGUMENT */
function batchesIn(json: Json, data: Uint8Array): readonly Uint8Array[] {
  const lengths = Array.isArray(json.lengths) ? (json.lengths as readonly number[]) : [];
  let at = 0;
  const batches = lengths.map((length) => {
    const batch = data.subarray(at, at + length);
    at += length;
    return batch;
  });
  if (at !== data.length)
    throw new StorageError('INVALID_ARGUMENT', 'the batch lengths do not match the size of the request');
  return batches;
}

function isolationIn({ isolation }: Json): { readonly isolation?: Isolation } {
  return isolation === 'stable' || isolation === 'committed' ? { isolation } : {};
}

function waitIn({ maxWaitMs }: Json): number {
  return typeof maxWaitMs === 'number' ? Math.min(maxWaitMs, MAX_WAIT_MS) : 0;
}
