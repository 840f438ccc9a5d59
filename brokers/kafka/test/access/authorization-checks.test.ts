import { expect, test } from 'vitest';
import { FakeStorage } from '../../../common/test/fake-storage.ts';
import { apis } from '../../src/api/registry.ts';
import { CoreClient } from '../support/core-client.ts';
import { sampleMessage } from '../support/sample-message.ts';

/** These APIs negotiate versions and authenticate the client, so they must work before login. */
const BEFORE_LOGIN = ['ApiVersions', 'SaslHandshake', 'SaslAuthenticate'];

/** Overrides for APIs whose generated request would be invalid for any client. */
const VALID_FIELDS = {
  Produce: { transactionalId: null, acks: -1 },
  InitProducerId: { transactionalId: null },
  Fetch: { sessionId: 0, sessionEpoch: -1 },
  DescribeCluster: { endpointType: 1, includeClusterAuthorizedOperations: true },
  DescribeTopicPartitions: { cursor: null },
  FindCoordinator: { keyType: 0 },
};

test.each([...apis.values()].filter(({ api }) => !api.isUnsupported))(
  '$api.name checks authorization and has no effect when denied',
  async (entry) => {
    const { api, min, max } = entry;
    const storage = new FakeStorage();
    const topic = await storage.createTopic('t');
    for (let version = min; version <= max; version++) {
      const checks = [];
      const authorize = (_, operation, { type }) => {
        checks.push(`${operation} ${type}`);
        return false;
      };
      const request = { ...sampleMessage(api.request.fields, version, topic), ...VALID_FIELDS[api.name] };
      await new CoreClient({ authorize }, { storage }).call(api.key, version, request);
      expect([version, checks.length > 0]).toEqual([version, !BEFORE_LOGIN.includes(api.name)]);
    }
    expect([...storage.topics()]).toEqual([topic]);
  },
);

test('a client without permissions gets the cluster id and no authorized operations', async () => {
  const answer = await new CoreClient({ authorize: () => false }).call(60, 1, VALID_FIELDS.DescribeCluster);
  expect(answer).toMatchObject({ errorCode: 0, clusterId: 'core-test', clusterAuthorizedOperations: 0 });
});
