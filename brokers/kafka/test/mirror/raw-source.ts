import { once } from 'node:events';
import { createServer } from 'node:net';
import { nextOffset, readHeader } from '@robustmq/core';
import { onTestFinished } from 'vitest';
import { encodeResponse, readRequestHeader } from '../../src/messages.ts';
import { SOURCE_APIS } from '../../src/mirror/client/apis.ts';
import { codecOf } from '../../src/schema/compile.ts';
import { Reader } from '../../src/wire/reader.ts';
import { Side, sourceAt, startMirror } from './sides.ts';

const VERSIONS = { Metadata: 4, DescribeConfigs: 0, ListOffsets: 2, Fetch: 5 };

/** A broker of another product, whose one partition of the topic `t` serves any bytes. */
export async function rawSource(cleanup = 'delete') {
  const source = {
    port: 0,
    entries: [],
    start: 0,
    end: 0,
    /** The last stable offset, if it is not the end. */
    stable: undefined,
    aborted: [],
    add(...all) {
      for (const bytes of all) {
        source.end = bytes[16] === 2 ? nextOffset(readHeader(bytes)) : Number(bytes.readBigInt64BE()) + 1;
        source.entries.push({ bytes, end: source.end });
      }
    },
  };
  const partitions = (fields) => [{ partitionIndex: 0, errorCode: 0, ...fields }];
  const handlers = {
    ApiVersions: () => ({
      apiKeys: Object.entries(VERSIONS).map(([name, maxVersion]) => ({ apiKey: SOURCE_APIS[name].key, maxVersion })),
    }),
    Metadata: () => ({
      clusterId: 'raw',
      brokers: [{ nodeId: 1, host: '127.0.0.1', port: source.port }],
      topics: [{ name: 't', partitions: partitions({ leaderId: 1 }) }],
    }),
    DescribeConfigs: () => ({
      results: [{ resourceName: 't', configs: [{ name: 'cleanup.policy', value: cleanup }] }],
    }),
    ListOffsets({ topics }) {
      const offset = topics[0].partitions[0].timestamp === -2 ? source.start : source.end;
      return { topics: [{ name: 't', partitions: partitions({ offset }) }] };
    },
    Fetch({ topics, isolationLevel }) {
      const { fetchOffset } = topics[0].partitions[0];
      const { entries, start, end, stable = end, aborted } = source;
      const served = entries.filter((one) => one.end > fetchOffset && one.end <= (isolationLevel ? stable : end));
      const answer = {
        errorCode: Number(fetchOffset < start),
        highWatermark: end,
        lastStableOffset: stable,
        logStartOffset: start,
        abortedTransactions: isolationLevel ? aborted : [],
        records: served.map(({ bytes }) => bytes),
      };
      return { responses: [{ topic: 't', partitions: partitions(answer) }] };
    },
  };
  // the mirror sends one small request at a time
  const server = createServer((socket) =>
    socket
      .on('error', () => {})
      .on('data', (frame) => {
        const reader = new Reader(frame, 4);
        const header = readRequestHeader(reader);
        const [name, api] = Object.entries(SOURCE_APIS).find(([, { key }]) => key === header.apiKey);
        const response = handlers[name](codecOf(api.request, header.apiVersion).decode(reader));
        socket.write(Buffer.concat(encodeResponse(api, header, response)));
      }),
  ).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  source.port = server.address().port;
  return source;
}

/** A mirror of the source. `restart` runs `meanwhile` while nothing is copied. */
export async function copyOf(source, options = {}) {
  const target = await Side.open(options);
  const start = () => startMirror(source, target, { sources: [sourceAt(source.port, { groups: [] })] });
  const copy = {
    target,
    mirror: start(),
    caughtUp: () =>
      copy.mirror.reaches('t', {
        stop: undefined,
        error: undefined,
        shards: [{ end: source.end, sourceEnd: source.end }],
      }),
    async restart(meanwhile = () => {}) {
      await copy.mirror.close();
      await target.stop();
      await target.start();
      await meanwhile();
      copy.mirror = start();
    },
  };
  return copy;
}
