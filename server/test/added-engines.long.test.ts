import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { silentLogger, systemRandom } from '@robustmq/core';
import { initCluster, rowsOf } from '@robustmq/core/internal';
import { MemoryMeta } from '@robustmq/core/testing';
import { startNode } from '@robustmq/server';
import { expect, test } from 'vitest';
import { nodeCodec } from '../../core/src/cluster/rows.ts';
import { isSavedRow } from '../../core/src/snapshot/meta-rows.ts';
import { connectionTo, withStore } from './engine-stores.ts';
import { command, configIn, inFolder, withNode } from './node-fixture.ts';

const FAST = ['storage.maintenanceIntervalMs=50', 'storage.manifestIntervalMs=50', 'storage.deleteGraceMs=0'];
const ADD_COLD = 'engines add cold --use s3 --set bucket=archive';

const template = (store, key = 'first') => `engineTemplates.minio=${JSON.stringify(connectionTo(store, key))}`;
const instancesOf = (node) => node.status().engines.map(({ instance }) => instance);
const errorOf = async (node, line) => (await command(line.split(' '), { node })).error;

async function run(node, line) {
  const { code, out, error } = await command(line.split(' '), { node });
  expect({ line, code, error }).toEqual({ line, code: 0, error: '' });
  return out;
}

/** Calls `body` with functions that start nodes and load their configurations. With `meta`, they form a cluster. */
function withNodes(meta, body) {
  return inFolder(async (folder) => {
    if (meta !== undefined) await initCluster(meta, { id: 'test', founder: 1, random: systemRandom });
    const nodes = [];
    const config = (id, ...sets) =>
      configIn(folder, [...FAST, `node.id=${id}`, `data=./${id}`, 'cluster.port=0', ...sets]);
    const start = async (id, ...sets) => {
      const node = await startNode(await config(id, ...sets), {
        logger: silentLogger,
        ...(meta && { wrapMeta: () => meta }),
      });
      nodes.push(node);
      return node;
    };
    try {
      await body({ start, config, folder });
    } finally {
      for (const node of nodes) await node.stop();
    }
  });
}

test('an added instance is usable at once, survives a restart, is exported without secrets and can be removed', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start, config, folder }) => {
      const audit = join(folder, 'audit.log');
      let node = await start(1, template(store), `access.auditFile=${audit}`);
      await run(node, ADD_COLD);
      await run(node, 'topic create orders --engine cold');
      await run(node, 'pub orders one');
      expect(await errorOf(node, 'engines alter cold --set prefix=other/')).toMatch(/elsewhere/);
      await run(node, 'engines alter cold --set prices.perGbMonth=7');
      expect(await errorOf(node, 'engines remove cold')).toMatch(/still used by topic orders/);
      expect(await errorOf(node, ADD_COLD)).toMatch(/name cold is taken/);
      expect(await errorOf(node, ADD_COLD.replace('cold', 'twin'))).toMatch(/cold has the same location/);
      await expect(node.reloadWithEngines(await config(1, template(store), 'engines.cold.use=memory'))).rejects.toThrow(
        /was added with/,
      );

      store.keys.add('second');
      await node.reloadWithEngines(await config(1, template(store, 'second')));
      store.keys.delete('first');
      await run(node, 'pub orders two');
      await node.stop();
      expect(await readFile(audit, 'utf8')).toMatch(/POST \/api\/v1\/added-engines.*archive/);

      await expect(start(1, 'engines.cold.use=memory')).rejects.toThrow(/was added with/);
      node = await start(1);
      expect(node.status().problems).toMatchObject([{ code: 'ENGINE_UNKNOWN', where: 'cold' }]);
      await node.stop();
      node = await start(1, template(store, 'second'));
      expect(await run(node, 'sub orders --from start --count 2')).toBe('one\ntwo\n');
      const exported = await run(node, 'engines export');
      expect(exported).toMatch(/perGbMonth: 7/);
      expect(exported).not.toMatch(/hidden/);
      await writeFile(join(folder, 'exported.yaml'), exported);
      const offline = { cwd: folder, env: { COLD_SECRET_ACCESS_KEY: 'hidden-second' } };
      await expect
        .poll(async () => (await command(['archive', 'ls', '-c', 'exported.yaml'], offline)).out)
        .toMatch(/orders/);

      await run(node, 'topic delete orders');
      await expect.poll(() => errorOf(node, 'engines remove cold')).toBe('');
      expect(instancesOf(node)).toEqual(['local', 'memory']);
      expect(await errorOf(node, `${ADD_COLD} --set prefix=other/`)).toMatch(/stored its segments elsewhere/);
      await run(node, ADD_COLD);
      await run(node, 'topic create again --engine cold');
      await run(node, 'pub again three');
    }),
  ));

test('a request cannot choose an endpoint, credentials, a directory or a plug-in, and a refusal changes nothing', () =>
  withStore((store) =>
    withStore((other) => {
      const plugin = join(import.meta.dirname, '../../core/test/archive/directory-engine.ts');
      const sets = [template(store), 'engineTemplates.disk.use=local-file', 'engineTemplates.replicated.use=journal'];
      return withNode({ sets }, async (node) => {
        const refusals = [
          ...[
            `endpoint=${other.endpoint}`,
            'region=eu-west-1',
            'profile=p',
            'secretAccessKey=s',
            'createBucket=true',
          ].map((set) => [`${ADD_COLD} --set ${set}`, /a request cannot set/]),
          [`${ADD_COLD} --set prefix=../other/`, /prefix is not valid/],
          [`${ADD_COLD} --set flushIntervalMs=9`, /template minio sets flushIntervalMs/],
          [`${ADD_COLD} --template disk`, /no template disk for the engine s3/],
          ['engines add d --use local-file --set dir=elsewhere', /cannot set dir/],
          [`engines add d --use ${plugin}`, /^REQUEST_INVALID: use/],
          ['engines add ../d --use local-file', /^REQUEST_INVALID: name/],
          ['engines add d --use memory', /no template for the engine memory/],
          ['engines add d --use journal', /cannot be added while nodes run/],
          ['engines add local --use local-file', /already defines an instance named local/],
          ['engines add none --use local-file', /is taken/],
          ['engines add cold --use s3', /bucket/],
          ['engines add cold --use s3 --set bucket=typo', /^INVALID_ARGUMENT: node 1: .*NoSuchBucket/],
          ['engines remove local', /^ENGINE_UNKNOWN/],
        ];
        for (const [line, message] of refusals) expect(await errorOf(node, line), line).toMatch(message);
        expect(instancesOf(node)).toEqual(['local', 'memory']);
        expect(await run(node, 'engines export')).toBe('engines: {}\n');
        expect([store.objects(), other.usedKeys()]).toEqual([[], []]);
        expect((await command(['config', 'print', '--set', template(store)])).out).not.toMatch(/hidden/);
      });
    }),
  ));

test("a local-file instance gets a new folder in its template's directory, and stays the default after a restart", () =>
  withNodes(undefined, async ({ start, config, folder }) => {
    const root = join(folder, 'disk');
    await mkdir(join(root, 'used', 'files'), { recursive: true });
    const disk = `engineTemplates.disk={ use: local-file, dir: ${root} }`;
    let node = await start(1, disk, 'engines.former.use=memory');
    expect(await errorOf(node, 'engines add used --use local-file')).toMatch(/is not empty/);
    await run(node, 'engines add fast --use local-file');
    await run(node, 'pub orders one');
    expect(await errorOf(node, 'engines default memory')).toMatch(/^RULES_RISK_DATA/);
    await run(node, 'engines default fast');
    await node.reloadWithEngines(await config(1, disk));
    expect(node.storage.topic('orders').settings.engine).toBe('fast');
    await node.stop();
    node = await start(1, disk);
    expect(await errorOf(node, 'engines add former --use local-file')).toMatch(/an earlier instance/);
    expect(await errorOf(node, 'engines remove fast')).toMatch(/the topic defaults, .*topic orders/);
    expect(await run(node, 'sub orders --from start --count 1')).toBe('one\n');
    expect(await readdir(root)).toEqual(['fast', 'used']);
    await run(node, 'engines default --reset');
    expect(node.storage.topic('orders').settings.engine).toBe('local');
  }));

test('every node must pass the probe, and a node that joins later gets the instance and the default', () =>
  withStore((store) =>
    withStore((other) => {
      const meta = new MemoryMeta();
      return withNodes(meta, async ({ start, config }) => {
        const [one, two] = [await start(1, template(store)), await start(2)];
        await expect.poll(() => one.storage.nodes().length).toBe(2);
        expect(await errorOf(one, ADD_COLD)).toMatch(/node 2: .*no template minio for the engine s3/);
        for (const [wrong, message] of [
          [template(store, 'typo'), /node 2: .*InvalidAccessKeyId/],
          [template(other), /node 2: .*did not return the object/],
        ]) {
          await two.reloadWithEngines(await config(2, wrong));
          expect(await errorOf(one, ADD_COLD)).toMatch(message);
        }
        await two.reloadWithEngines(await config(2, template(store)));

        const key = 'node/9';
        const older = nodeCodec.encode({ session: 's', state: 'down', features: ['disposable', 'direct-writes'] });
        await meta.commit({ id: 'older', guards: [], puts: [{ key, value: older }] });
        expect(await errorOf(one, ADD_COLD)).toMatch(/node 9 runs an older release/);
        await meta.commit({ id: 'gone', guards: [], deletes: [key] });
        const rows = async () =>
          (await Array.fromAsync(rowsOf(meta, ''))).map((row) => `${row.key} ${Buffer.from(row.value)}`);
        expect((await rows()).filter((row) => row.includes('cold'))).toEqual([]);
        expect([store.objects(), other.objects()]).toEqual([[], []]);

        await run(one, ADD_COLD);
        await run(two, 'topic create orders --engine cold');
        await run(two, 'pub orders one');
        await run(two, 'engines default cold');
        const three = await start(3, template(store));
        expect(await run(three, 'sub orders --from start --count 1')).toBe('one\n');
        expect(three.storage.topicDefaults.settings.engine).toBe('cold');
        expect(three.status().warnings.map(({ code }) => code)).not.toContain('RULES_DIFFER');
        expect((await rows()).filter((row) => row.includes('hidden'))).toEqual([]);
        expect((await rows()).filter((row) => row.includes('minio')).map(isSavedRow)).toEqual([false]);

        await run(three, 'engines add spare --use s3 --set bucket=archive --set prefix=spare/');
        await run(one, 'engines remove spare');
        for (const node of [one, two, three]) expect(instancesOf(node)).toEqual(['local', 'memory', 'cold']);
        await three.stop();
        expect(await errorOf(one, ADD_COLD.replace('cold', 'late'))).toMatch(/node 3 is down/);
      });
    }),
  ));

test('a third-party engine takes all settings from its template, and an export does not reveal them', () =>
  withNodes(undefined, async ({ start, folder }) => {
    const use = join(import.meta.dirname, '../../core/test/archive/directory-engine.ts');
    const node = await start(1, `engineTemplates.own=${JSON.stringify({ use, path: join(folder, 'hidden') })}`);
    const add = `engines add cold --use ${node.config.engineTemplates[0].definition.name}`;
    expect(await errorOf(node, `${add} --set prefix=a/`)).toMatch(/cannot set prefix for a third-party engine/);
    await run(node, add);
    expect(await run(node, 'engines export')).toMatch(/path: \$\{COLD_PATH\}/);
  }));
