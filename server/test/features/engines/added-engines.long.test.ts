import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { rowsOf } from '@robustmq/core/internal/meta';
import { MemoryMeta } from '@robustmq/core/testing';
import { expect, test } from 'vitest';
import { isSavedRow } from '../../../../core/src/snapshot/meta-rows.ts';
import { startUpText } from '../../../src/node/start-up-message.ts';
import { errorOf, instancesOf, run, withNodes } from '../../support/engine-nodes.ts';
import { connectionTo, withStore } from '../../support/engine-stores.ts';
import { command, urlOf, withNode } from '../../support/node-fixture.ts';
import { append, recordsOf, Site } from '../snapshots/site.ts';

const ADD_COLD = 'engines add cold --use s3 --set bucket=archive';
const THIRD_PARTY = join(import.meta.dirname, '../../../../core/test/archive/directory-engine.ts');

/** The list that the dashboard shows. */
const enginesOf = async (node) => (await (await fetch(`${urlOf(node)}/api/v1/engines`)).json()).engines;
const template = (store, key = 'first') => `engineTemplates.minio=${JSON.stringify(connectionTo(store, key))}`;

test('an added instance is usable at once, survives a restart, is exported without secrets and can be removed', () =>
  withStore((store) =>
    withNodes(undefined, async ({ start, config, folder }) => {
      const audit = join(folder, 'audit.log');
      let node = await start(1, template(store), `access.auditFile=${audit}`);
      await run(node, ADD_COLD);
      await run(node, 'topic create orders --engine cold');
      await run(node, 'pub orders one');
      expect(await errorOf(node, 'engines alter cold --set prefix=other/')).toMatch(/elsewhere/);
      await run(node, 'engines alter cold --set prices.perGbMonth=7 --set prices.perGbRead=8');
      expect(await run(node, 'engines alter cold --set prices.perGbRead=null')).toMatch(/at its next start/);
      await errorOf(node, 'engines alter cold --set secretAccessKey=hidden');
      expect(await errorOf(node, 'engines remove cold')).toMatch(/still used by topic orders/);
      expect(await errorOf(node, 'engines remove clod')).toMatch(/Added instances: cold\./);
      expect(await errorOf(node, ADD_COLD)).toMatch(/name cold is taken/);
      expect(await errorOf(node, ADD_COLD.replace('cold', 'twin'))).toMatch(/cold has the same location/);
      await expect(node.reload(await config(1, template(store), 'engines.cold.use=memory'))).rejects.toThrow(
        /was added with/,
      );

      store.keys.add('second');
      await node.reload(await config(1, template(store, 'second')));
      store.keys.delete('first');
      await run(node, 'pub orders two');
      await node.stop();
      expect(await readFile(audit, 'utf8')).toMatch(/POST \/api\/v1\/added-engines.*archive/);
      expect(await readFile(audit, 'utf8')).not.toMatch(/hidden/);

      await expect(start(1, 'engines.cold.use=memory')).rejects.toThrow(/was added with/);
      node = await start(1);
      expect(node.status().problems).toMatchObject([{ code: 'ENGINE_UNKNOWN', where: 'cold' }]);
      expect(await errorOf(node, 'topic recover orders --accept-loss')).toMatch(/needs the added instance cold/);
      await node.stop();
      node = await start(1, template(store, 'second'));
      expect(await run(node, 'sub orders --from start --count 2')).toBe('one\ntwo\n');
      const exported = await run(node, 'engines export');
      expect(exported).toMatch(/perGbMonth: 7/);
      expect(exported).not.toMatch(/hidden|perGbRead/);
      expect((await enginesOf(node)).at(-1)).toMatchObject({ instance: 'cold', use: 's3', perGbMonth: 7 });
      expect(await run(node, 'engines ls')).toMatch(/^s3 .* cold$/m);
      expect(await (await fetch(`${urlOf(node)}/metrics`)).text()).toMatch(/^robust_engine_read_bytes_total.*"cold"/m);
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
          [`${ADD_COLD} --template disk`, /no template disk for the engine s3.*or choose: minio/],
          [`${ADD_COLD} --set prefix=prod`, /end each folder with \/, as in/],
          ['engines add cold --use s3 --set bucket=2024', /bucket must be text/],
          ['engines add cold --use s3 --set bucket', /^USAGE: --set needs SETTING=VALUE/],
          ['engines add cold --use minio', /is a template, not an engine. Pass --use s3 --template minio/],
          ['engines alter cold', /^USAGE: --set is missing/],
          ['engines add d --use local-file --set dir=elsewhere', /cannot set dir/],
          [`engines add d --use ${THIRD_PARTY}`, /^REQUEST_INVALID: use/],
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
    await node.reload(await config(1, disk));
    expect(node.storage.topic('orders').settings.engine).toBe('fast');
    await node.stop();
    node = await start(1, disk);
    expect(startUpText(node)).toMatch(
      /local \(local-file, durability \w+\), .*fast \(local-file, added, the default\)/,
    );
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
      return withNodes(meta, async ({ start, config, folder }) => {
        const own = `engineTemplates.own=${JSON.stringify({ use: THIRD_PARTY, path: join(folder, 'own') })}`;
        const [one, two] = [await start(1, template(store), own), await start(2), await start(3, template(store), own)];
        await expect.poll(() => one.storage.placement.nodes().length).toBe(3);
        expect(await errorOf(one, 'engines add cold --use directory')).toMatch(
          /node 2: the plug-in directory is missing/,
        );
        expect(await errorOf(one, ADD_COLD.replace('archive', 'typo'))).toMatch(/node 1: .*NoSuchBucket/);
        expect(await errorOf(one, ADD_COLD)).toMatch(/node 2: .*no template minio for the engine s3/);
        for (const [wrong, message] of [
          [template(store, 'typo'), /node 2: .*InvalidAccessKeyId/],
          [template(other), /node 2: .*did not return the object/],
        ]) {
          await two.reload(await config(2, wrong));
          expect(await errorOf(one, ADD_COLD)).toMatch(message);
        }
        await two.reload(await config(2, template(store)));

        const rows = async () =>
          (await Array.fromAsync(rowsOf(meta, ''))).map((row) => `${row.key} ${Buffer.from(row.value)}`);
        expect((await rows()).filter((row) => row.includes('cold'))).toEqual([]);
        expect([store.objects(), other.objects()]).toEqual([[], []]);

        await run(one, ADD_COLD);
        await run(two, 'topic create orders --engine cold');
        await run(two, 'pub orders one');
        await run(two, 'engines default cold');
        const four = await start(4, template(store));
        expect(await run(four, 'sub orders --from start --count 1')).toBe('one\n');
        expect(four.storage.topicDefaults.settings.engine).toBe('cold');
        expect(four.status().warnings.map(({ code }) => code)).not.toContain('RULES_DIFFER');
        expect((await rows()).filter((row) => row.includes('hidden'))).toEqual([]);
        expect((await rows()).filter((row) => row.includes('minio')).map(isSavedRow)).toEqual([false]);

        await run(four, 'engines add spare --use s3 --set bucket=archive --set prefix=spare/');
        await run(one, 'engines remove spare');
        for (const node of [one, two, four]) expect(instancesOf(node)).toEqual(['local', 'memory', 'cold']);
        await four.stop();
        expect(await errorOf(one, ADD_COLD.replace('cold', 'late'))).toMatch(/node 4 is down/);
      });
    }),
  ));

test('a third-party engine takes all settings from its template, and an export does not reveal them', () =>
  withNodes(undefined, async ({ start, folder }) => {
    const node = await start(
      1,
      `engineTemplates.own=${JSON.stringify({ use: THIRD_PARTY, path: join(folder, 'hidden') })}`,
    );
    const add = `engines add cold --use ${node.config.engineTemplates[0].definition.name}`;
    expect(await errorOf(node, `${add} --set prefix=a/`)).toMatch(/cannot set prefix for a third-party engine/);
    await run(node, add);
    expect(await run(node, 'engines export')).toMatch(/path: \$\{COLD_PATH\}/);
  }));

test('a template that may create buckets is probed too', () =>
  withStore((store) => {
    const creating = (key) => [template(store, key), 'engineTemplates.minio.createBucket=true'];
    return withNodes(new MemoryMeta(), async ({ start }) => {
      const [one] = [await start(1, ...creating('first')), await start(2, ...creating('typo'))];
      await expect.poll(() => one.storage.placement.nodes().length).toBe(2);
      expect(await errorOf(one, ADD_COLD.replace('archive', 'new'))).toMatch(/node 2: .*InvalidAccessKeyId/);
    });
  }));

test.each(['before', 'after'])('a removal is undone if a topic takes the instance just %s it is stored', (when) => {
  const meta = new MemoryMeta();
  return withNodes(meta, async ({ start }) => {
    const disk = 'engineTemplates.disk.use=local-file';
    const [one, two] = [await start(1, disk), await start(2, disk)];
    await expect.poll(() => one.storage.placement.nodes().length).toBe(2);
    await run(one, 'engines add fast --use local-file');
    // the topic's commit and the removal's are held until both have passed their checks
    const commit = meta.commit.bind(meta);
    const [topicChecked, removalChecked, firstStored] = [1, 2, 3].map(() => Promise.withResolvers());
    const writes = ({ puts = [] }, prefix) => puts.some(({ key }) => key.startsWith(prefix));
    meta.commit = async (change) => {
      const isTopic = writes(change, 'topic/');
      if (!isTopic && !writes(change, 'cluster/engines/')) return await commit(change);
      (isTopic ? topicChecked : removalChecked).resolve();
      await Promise.all([topicChecked.promise, removalChecked.promise]);
      if (isTopic !== (when === 'before')) await firstStored.promise;
      return await commit(change).finally(firstStored.resolve);
    };
    const [error] = await Promise.all([
      errorOf(one, 'engines remove fast'),
      run(two, 'topic create orders --engine fast'),
    ]);
    expect(error).toMatch(/still used by topic orders/);
    for (const node of [one, two]) expect(instancesOf(node)).toContain('fast');
    await run(one, 'pub orders one');
    expect(await run(two, 'sub orders --from start --count 1')).toBe('one\n');
  });
});

test('a cluster can add instances under 100 names', () =>
  withNode({ sets: ['engineTemplates.ram.use=memory'] }, async (node) => {
    for (let i = 1; i <= 100; i++) await run(node, `engines add m${i} --use memory`);
    await run(node, 'engines remove m1');
    expect(await errorOf(node, 'engines add m101 --use memory')).toMatch(/100 instances have been added/);
    await run(node, 'engines add m1 --use memory');
    expect(instancesOf(node)).toHaveLength(102);
  }));

test('a snapshot restores a topic of an added instance to the default engine, or to an exported instance', () =>
  withStore(async (store) => {
    const site = await Site.open();
    const old = await site.start('old', [template(store)]);
    await run(old, ADD_COLD);
    await run(old, 'topic create orders --engine cold');
    await append(old, 'orders', ['a', 'b']);
    await site.create(old, 'one');
    const { cold } = JSON.parse(await run(old, 'engines export --json')).engines;
    await old.stop();
    const exported = `engines.cold=${JSON.stringify({ ...cold, secretAccessKey: 'hidden-first' })}`;
    for (const [engine, set] of Object.entries({ local: template(store), cold: exported })) {
      const node = await site.restored('one', engine, [set]);
      expect(await recordsOf(node, 'orders')).toEqual(['0 a', '1 b']);
      expect(node.storage.topic('orders').settings.engine).toBe(engine);
      expect(await run(node, 'engines export')).toBe('engines: {}\n');
      await node.stop();
    }
  }));

test('a snapshot restore lists the settings that name an added instance, and the commands that add it again', () =>
  withStore(async (store) => {
    const site = await Site.open(['snapshots.dir=./snapshots', template(store)]);
    const old = await site.start('old');
    await run(old, `${ADD_COLD} --set prices.perGbMonth=7`);
    await old.storage.createTopic('orders', { overrides: { engine: 'local', archive: { to: 'cold' } } });
    await run(old, 'engines default memory');
    await site.create(old, 'one');
    const exported = await run(old, 'engines export');
    await old.stop();
    expect((await site.run('restore', 'one', '--data', 'text')).out).toMatch(
      /^archive\.to +cold +none +orders$.*^ {2}robust-server engines add cold /ms,
    );
    const { topics, engineCommands } = JSON.parse((await site.run('restore', 'one', '--data', 'new', '--json')).out);
    expect(topics.flatMap(({ changed = [] }) => changed)).toEqual([
      { setting: 'archive.to', was: 'cold', now: 'none' },
    ]);
    const node = await site.start('new');
    expect(engineCommands).toHaveLength(2);
    for (const line of engineCommands) await run(node, line.replace('robust-server ', '').replaceAll("'", ''));
    expect(await run(node, 'engines export')).toBe(exported);
    await node.storage.alterTopic('orders', { archive: { to: 'cold' } });
  }));

test('a node that starts without the template of its default instance opens it when a reload adds the template', () =>
  withNodes(undefined, async ({ start, config }) => {
    const disk = 'engineTemplates.disk.use=local-file';
    let node = await start(1, disk);
    await run(node, 'engines add fast --use local-file');
    await run(node, 'engines default fast');
    await run(node, 'pub orders one');
    await node.stop();
    node = await start(1);
    expect(await errorOf(node, 'topic create other')).toMatch(/^ENGINE_UNKNOWN.*fast/);
    await node.reload(await config(1, disk));
    expect(await run(node, 'sub orders --from start --count 1')).toBe('one\n');
    expect(node.status().problems).toEqual([]);
  }));

test('a node that cannot open an added instance gets none of its shards', () =>
  withStore((store) =>
    withNodes(new MemoryMeta(), async ({ start }) => {
      const one = await start(1, template(store));
      await run(one, ADD_COLD);
      await run(one, 'topic create orders --engine cold --shards 1');
      await start(2);
      await expect.poll(() => one.storage.placement.nodes().length).toBe(2);
      await run(one, 'topic alter orders --shards 6');
      const owners = () =>
        [0, 1, 2, 3, 4, 5].map((shard) => one.storage.ownerOf(one.storage.topic('orders'), shard).node);
      await expect.poll(owners).toEqual([1, 1, 1, 1, 1, 1]);
      await expect(one.storage.moveShard(one.storage.topic('orders'), 0, 2)).rejects.toThrow(/no engine instance cold/);
    }),
  ));

test('a default from the configuration file is left out of an export', () =>
  withNodes(undefined, async ({ start }) => {
    const node = await start(1, 'engines.other.use=local-file');
    await run(node, 'engines default other');
    expect(await run(node, 'engines export')).toBe('engines: {}\n');
  }));

test('the location of an instance in the configuration file cannot be added again', () =>
  withStore((store) => {
    const inFile = `engines.first=${JSON.stringify({ ...connectionTo(store, 'first'), bucket: 'archive' })}`;
    return withNode({ sets: [template(store), inFile] }, async (node) => {
      expect(await errorOf(node, ADD_COLD)).toMatch(/first has the same location/);
      await run(node, `${ADD_COLD} --set prefix=cold/`);
    });
  }));
