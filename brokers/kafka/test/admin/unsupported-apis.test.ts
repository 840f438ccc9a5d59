import { expect, test } from 'vitest';
import { apis } from '../../src/api/registry.ts';
import { unsupportedApis } from '../../src/api/unsupported-apis.ts';
import { ERRORS } from '../../src/error-codes.ts';
import { CoreClient } from '../support/core-client.ts';
import { sampleMessage } from '../support/sample-message.ts';

const LAST_KEY_OF_KAFKA_4_1 = 92;
/** Removed in Kafka 4.0, or served only by controllers. Kafka's brokers close the connection too. */
const NOT_FOR_BROKERS = [4, 5, 6, 7, 52, 53, 54, 56, 58, 59, 62, 63, 67, 70, 73, 82];

test('every API that a broker of Kafka 4.1 serves gets a response', () => {
  const keys = Array.from({ length: LAST_KEY_OF_KAFKA_4_1 + 1 }, (_, key) => key);
  expect(keys.filter((key) => !apis.has(key))).toEqual(NOT_FOR_BROKERS);
});

test.each(unsupportedApis)(
  '$name is not advertised, and gets an error on a connection that stays open',
  async (api) => {
    const client = new CoreClient();
    const topic = await client.storage.createTopic('t');
    const expected = api.name.endsWith('Token') ? ERRORS.DELEGATION_TOKEN_AUTH_DISABLED : ERRORS.UNSUPPORTED_VERSION;
    const { min, max } = apis.get(api.key);
    for (let version = min; version <= max; version++) {
      const answer = await client.call(api.key, version, sampleMessage(api.request.fields, version, topic));
      expect(JSON.stringify(answer).match(/"errorCode":-?\d+/g)).toEqual([`"errorCode":${expected}`]);
    }
    const { apiKeys } = await client.call(18, 0, {});
    expect(apiKeys.map(({ apiKey }) => apiKey)).not.toContain(api.key);
  },
);
