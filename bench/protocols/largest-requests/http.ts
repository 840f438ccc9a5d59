import assert from 'node:assert/strict';
import { TOPIC } from './batches.ts';
import { type Case, type Cases, MIB, times } from './case.ts';

export const http: Cases = {
  'publish, 10,000 records with 7 headers each': post(200, () =>
    times(10_000, () => ({ value: 'v', headers: times(7, () => ({ key: 'k', value: 'v' })) })),
  ),
  'publish, one record of 4 MiB': post(200, () => [{ value: 'v'.repeat(4 * MIB - 100) }]),
  'publish, 240,000 invalid records': post(400, () => times(240_000, () => 0)),
};

function post(status: number, records: () => unknown[]): Case {
  return {
    async prepare(ports) {
      const publish = async (body: string): Promise<number> => {
        const request = { method: 'POST', headers: { 'content-type': 'application/json' }, body };
        const answer = await fetch(`http://127.0.0.1:${ports.admin}/api/v1/topics/${TOPIC}/records`, request);
        await answer.arrayBuffer();
        return answer.status;
      };
      await publish(JSON.stringify({ records: [{ value: 'v' }] }));
      const body = JSON.stringify({ records: records() });
      return async () => assert.equal(await publish(body), status);
    },
  };
}
