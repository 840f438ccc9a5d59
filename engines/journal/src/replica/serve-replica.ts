import { isStorageError, type Nodes, type SegmentId, StorageError } from '@robustmq/core';
import { decodeNodeMessage, encodeNodeMessage, packError } from '@robustmq/core/internal/runtime';
import { type AppendResponse, appendsService, decodeAppends, type SentAppend } from './append-message.ts';
import { splitBatches } from './batches.ts';
import type { AppendOptions, FillOptions, RaiseOptions, ReadOptions, ReplicaPort, Target } from './port.ts';

/** All possible fields of a request header. `what` determines which are present. */
type RequestHeader = { readonly what: keyof ReplicaPort; readonly timestamp: number; readonly id: SegmentId } & Target &
  AppendOptions &
  RaiseOptions &
  FillOptions &
  ReadOptions;

/** Serves this node's disk to the other nodes. @returns a function that stops serving */
export function serveReplica(nodes: Nodes, service: string, replica: ReplicaPort): () => void {
  const stopFunctions = [
    nodes.serve(service, (request) => handleRequest(replica, request)),
    // the store has finished with the batches when their append settles
    nodes.serveBorrowed(appendsService(service), async (request) =>
      encodeMessage(await Promise.all(decodeAppends(request).map((sent) => append(replica, sent)))),
    ),
  ];
  return () => {
    for (const end of stopFunctions) end();
  };
}

/** A failed append does not affect the other appends in the same request. */
async function append(replica: ReplicaPort, sent: SentAppend): Promise<AppendResponse> {
  try {
    return (await replica.append(sent, sent, splitBatches(sent.batches))).end;
  } catch (error) {
    return packError(isStorageError(error) ? error : new StorageError('IO_ERROR', String(error)));
  }
}

async function handleRequest(replica: ReplicaPort, request: Uint8Array): Promise<Uint8Array> {
  const { json: head, data: body } = decodeNodeMessage<RequestHeader>(request);
  const { copy, storage } = head;
  const target = { copy, storage };
  switch (head.what) {
    case 'hello':
      return encodeMessage(await replica.hello());
    case 'create':
      await replica.create(target, { base: head.base, state: body, mayUseReserve: head.mayUseReserve === true });
      return encodeMessage({});
    case 'append':
      // the last release sends single appends for a while if it has called this node before the node served batches
      return encodeMessage(await replica.append(target, head, splitBatches(body)));
    case 'fence':
      return encodeMessage(await replica.fence(target, head));
    case 'raise':
      await replica.raise(target, head);
      return encodeMessage({});
    case 'seal':
      await replica.seal(target, head);
      return encodeMessage({});
    case 'fill':
      return encodeMessage(await replica.fill(target, head));
    case 'read': {
      const { bytes, next } = await replica.read(target, head);
      return encodeMessage({ next }, bytes);
    }
    case 'verify':
      await replica.verify(target, head);
      return encodeMessage({});
    case 'suspect':
      await replica.suspect(target, head);
      return encodeMessage({});
    case 'size':
      return encodeMessage({ bytes: await replica.size(target) });
    case 'state':
      return encodeMessage({}, await replica.state(target));
    case 'search':
      return encodeMessage({ found: await replica.search(target, head) });
    case 'delete':
      await replica.delete(target);
      return encodeMessage({});
    default:
      throw new StorageError('NOT_SUPPORTED', `this replica does not support the request "${head.what}"`, {
        where: copy,
      });
  }
}

function encodeMessage(json: object, ...data: readonly Uint8Array[]): Uint8Array {
  return Buffer.concat(encodeNodeMessage(json, data));
}
