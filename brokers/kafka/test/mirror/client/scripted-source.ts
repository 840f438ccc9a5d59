import { Duplex } from 'node:stream';
import { systemRandom } from '@robustmq/core';
import { VirtualClock } from '@robustmq/core/internal/testing';
import { onTestFinished } from 'vitest';
import { encodeResponse, readRequestHeader, skipHeaderTags } from '../../../src/messages.ts';
import { SOURCE_APIS } from '../../../src/mirror/client/apis.ts';
import { SourceClient } from '../../../src/mirror/client/source-client.ts';
import { codecOf } from '../../../src/schema/compile.ts';
import { Reader } from '../../../src/wire/reader.ts';

export const BROKERS = [{ nodeId: 1, host: 'one.invalid', port: 1 }];

/**
 * A client whose connections end in `handlers`, by API name, without a network. A handler returns a response, raw
 * bytes, or nothing to stay silent.
 */
export function scriptedSource(handlers = {}, { versions = {}, ...settings } = {}) {
  const clock = new VirtualClock();
  const requests = [];
  const sockets = [];
  const apiKeys = Object.entries(SOURCE_APIS).map(([name, { key }]) => {
    const [minVersion, maxVersion] = versions[name] ?? [0, 99];
    return { apiKey: key, minVersion, maxVersion };
  });
  const defaults = {
    ApiVersions: () => ({ apiKeys }),
    Metadata: () => ({ brokers: BROKERS }),
    SaslHandshake: () => ({}),
  };
  const connect = (address) => {
    const socket = new Duplex({
      read() {},
      write(frame, _encoding, done) {
        const reader = new Reader(frame, 4);
        const header = readRequestHeader(reader);
        const [name, api] = Object.entries(SOURCE_APIS).find(([, { key }]) => key === header.apiKey);
        const codec = codecOf(api.request, header.apiVersion);
        if (codec.flexible) skipHeaderTags(reader);
        const request = { name, address, version: header.apiVersion, ...codec.decode(reader) };
        requests.push(request);
        const encode = (message) => Buffer.concat(encodeResponse(api, header, message));
        const response = (handlers[name] ?? defaults[name])?.(request, encode);
        if (response !== undefined) socket.push(Buffer.isBuffer(response) ? response : encode(response));
        done();
      },
    });
    sockets.push(socket);
    return socket;
  };
  const source = { name: 'old', servers: ['one.invalid:1'], timeoutMs: 1000, ...settings };
  const client = new SourceClient(source, { clock, random: systemRandom, connect });
  onTestFinished(() => client.close());
  /** Lets streams deliver, then moves the clock. */
  const pass = async (ms) => {
    await new Promise(setImmediate);
    await clock.advance(ms);
  };
  return { client, clock, pass, requests, sockets };
}
