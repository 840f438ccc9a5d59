import type { Store } from './store.ts';
import { type Answer, type Reader, Writer } from './wire.ts';

export const API = {
  produce: 0,
  fetch: 1,
  listOffsets: 2,
  metadata: 3,
  apiVersions: 18,
  createTopics: 19,
  deleteTopics: 20,
  initProducerId: 22,
} as const;

/** The one version of each request. */
const VERSIONS = [
  [API.produce, 3],
  [API.fetch, 4],
  [API.listOffsets, 1],
  [API.metadata, 4],
  [API.apiVersions, 3],
  [API.createTopics, 2],
  [API.deleteTopics, 1],
  [API.initProducerId, 0],
];
const UNSUPPORTED_VERSION = 35;
const EARLIEST = -2;
const RESPONSE_BYTES = 1 << 18;

/** Answers the requests that carry no records. All but Metadata take one topic. */
export class Admin {
  readonly #store: Store;
  readonly #port: () => number;
  #producerIds = 0;

  constructor(store: Store, port: () => number) {
    this.#store = store;
    this.#port = port;
  }

  handle(key: number, version: number, request: Reader, id: number, answer: Answer): void {
    const response = new Writer(id, Buffer.allocUnsafe(RESPONSE_BYTES));
    if (key === API.deleteTopics) {
      request.skip(4);
      const name = request.string();
      response.int32(0).int32(1).string(name).int16(0);
      void this.#store.deleteTopic(name).then(() => answer(response.finish()));
      return;
    }
    if (key === API.apiVersions) listVersions(version, response);
    else if (key === API.initProducerId)
      response
        .int32(0)
        .int16(0)
        .int64(this.#producerIds++)
        .int16(0);
    else if (key === API.createTopics) this.#createTopic(request, response);
    else if (key === API.listOffsets) this.#listOffsets(request, response);
    else if (key === API.metadata) this.#describeTopics(version, request, response);
    else response.int32(0).int32(0);
    answer(response.finish());
  }

  #createTopic(request: Reader, response: Writer): void {
    request.skip(4);
    const name = request.string();
    this.#store.topic(name, request.int32());
    response.int32(0).int32(1).string(name).int16(0).int16(-1);
  }

  #listOffsets(request: Reader, response: Writer): void {
    request.skip(8); // replica id, and the count of topics
    const name = request.string();
    const count = request.int32();
    response.int32(1).string(name).int32(count);
    for (let left = count; left > 0; left--) {
      const index = request.int32();
      const offset = request.int64() === EARLIEST ? 0 : this.#store.topic(name)[index].highWatermark;
      response.int32(index).int16(0).int64(-1).int64(offset);
    }
  }

  /** The benchmarks' own client asks in version 1. */
  #describeTopics(version: number, request: Reader, response: Writer): void {
    const names = Array.from({ length: Math.max(0, request.int32()) }, () => request.string());
    if (version > 1) response.int32(0);
    response.int32(1).int32(1).string('127.0.0.1').int32(this.#port()).int16(-1);
    if (version > 1) response.string('yardstick');
    response.int32(1).int32(names.length);
    for (const name of names) {
      const { length } = this.#store.topic(name);
      response.int16(0).string(name).int8(0).int32(length);
      // node 1 is the leader, the only replica, and in sync
      for (let index = 0; index < length; index++)
        response.int16(0).int32(index).int32(1).int32(1).int32(1).int32(1).int32(1);
    }
  }
}

function listVersions(version: number, response: Writer): void {
  if (version > 3) {
    response.int16(UNSUPPORTED_VERSION).int32(1).int16(API.apiVersions).int16(0).int16(3);
    return;
  }
  response.int16(0).int8(VERSIONS.length + 1);
  for (const [api, only] of VERSIONS) response.int16(api).int16(only).int16(only).int8(0);
  response.int32(0).int8(0);
}
