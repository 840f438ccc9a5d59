import { expect, onTestFinished, test } from 'vitest';
import { mockService } from '../../../../engines/azure/test/support/mock-service.ts';
import { startHttpFs } from '../../../../engines/hdfs/test/support/http-fs.ts';
import { errorOf, instancesOf, run } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { withNode } from '../../support/node-fixture.ts';

const templateOf = (settings) => ({ sets: [`engineTemplates.store=${JSON.stringify(settings)}`] });

test('engines add and engines alter refuse a storage class that S3 rejects', () =>
  withStore((store) =>
    withNode(templateOf(connectionTo(store)), async (node) => {
      const add = 'engines add cold --use s3 --set bucket=archive --set storageClass=';
      expect(await errorOf(node, `${add}GLACIER_IR`)).toMatch(/InvalidStorageClass/);
      expect([instancesOf(node), store.objects()]).toEqual([['local', 'memory'], []]);
      await run(node, `${add}STANDARD_IA`);
      expect(await errorOf(node, 'engines alter cold --set storageClass=GLACIER_IR')).toMatch(/InvalidStorageClass/);
    }),
  ));

test('engines add refuses an access tier that Azure rejects', async () => {
  const service = await mockService((response, { headers }) => {
    const code = headers['x-ms-access-tier'] === 'Cold' ? 'InvalidBlobTier' : 'Unexpected';
    response.writeHead(400, { 'x-ms-error-code': code }).end();
  });
  const endpoint = `http://127.0.0.1:${service.port}/acme`;
  await withNode(templateOf({ use: 'azure', account: 'acme', accountKey: 'ZHVtbXk=', endpoint }), async (node) => {
    const add = 'engines add cold --use azure --set container=archive --set accessTier=Cold';
    expect(await errorOf(node, add)).toMatch(/InvalidBlobTier/);
  });
});

test('engines add writes, reads and deletes a file in HDFS, and refuses an HDFS that is down', async () => {
  const { server, files } = await startHttpFs();
  onTestFinished(() => server.close());
  const hdfs = { use: 'hdfs', nameNodes: [server.address], path: '/robust', user: 'robust' };
  await withNode(templateOf(hdfs), async (node) => {
    await run(node, 'engines add lake --use hdfs');
    const operations = server.requests
      .filter(({ url }) => url.includes('/probes/'))
      .map(({ url }) => /op=(\w+)/.exec(url)[1]);
    expect(operations).toEqual(expect.arrayContaining(['OPEN', 'DELETE']));
    expect([...files.keys()].filter((path) => path.includes('snapshots'))).toEqual([]);
    await server.close();
    expect(await errorOf(node, 'engines add other --use hdfs --set prefix=other/')).toMatch(/engine instance other: /);
    expect(instancesOf(node)).toEqual(['local', 'memory', 'lake']);
  });
});
