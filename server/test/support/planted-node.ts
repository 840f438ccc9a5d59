/** A node whose topics can be given years of history, by writing rows for segments that no engine holds. */
import { randomUUID } from 'node:crypto';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { silentLogger, systemClock, systemRandom } from '@robustmq/core';
import { startNode } from '@robustmq/server';
import { headCodec, headKey, segmentCodec, segmentId, segmentKey } from '../../../core/src/chain/chain.ts';
import { ShardState } from '../../../core/src/shard/state/shard-state.ts';
import { Bucket } from '../../../engines/objects/test/support/bucket.ts';
import { HttpStore } from '../../../engines/s3/test/support/http-store.ts';
import { configIn, urlOf } from './node-fixture.ts';

export const [HOUR_MS, DAY_MS] = [3_600_000, 86_400_000];
export const PASSWORD = 'a-secret-word';
export const THREE_TIERS = {
  retention: { ms: '365d' },
  archive: { to: 'warm', after: '1d', keepLocal: 0, tiers: [{ to: 'cold', after: '30d' }] },
};

/** The instance on which {@link THREE_TIERS} puts a segment of this age. */
export const tierAt = (ageMs) => (ageMs > 30 * DAY_MS ? 'cold' : ageMs > DAY_MS ? 'warm' : 'local');

export async function startPlantedNode() {
  const folder = await mkdtemp(join(tmpdir(), 'robust-planted-'));
  const store = await HttpStore.start({ bucket: new Bucket({ clock: systemClock, random: systemRandom }) });
  const s3 = { use: 's3', bucket: 'bucket', endpoint: store.endpoint, accessKeyId: 'key', secretAccessKey: 'secret' };
  const config = await configIn(folder, [
    `engines.warm=${JSON.stringify({ ...s3, prefix: 'warm' })}`,
    `engines.cold=${JSON.stringify({ ...s3, prefix: 'cold', storageClass: 'GLACIER_IR' })}`,
    // nothing moves or expires during a test
    'storage.maintenanceIntervalMs=3600000',
    'storage.manifestIntervalMs=3600000',
    'access.anonymous=refused',
    `access.adminPassword=${PASSWORD}`,
  ]);
  const metas = [];
  const node = await startNode(config, { logger: silentLogger, wrapMeta: (meta) => metas[metas.push(meta) - 1] });
  const url = `${urlOf(node)}/`;
  const requestAs = async (user, path, body?, method = body ? 'POST' : 'GET') => {
    const headers = {
      authorization: `Basic ${btoa(`${user}:${PASSWORD}`)}`,
      ...(body && { 'content-type': 'application/json' }),
    };
    const answer = await fetch(new URL(path, `${url}api/v1/`), { method, headers, body: JSON.stringify(body) });
    return answer.status === 204 ? undefined : await answer.json();
  };
  const api = async (path, body?, method?) => {
    const answer = await requestAs('admin', path, body, method);
    if (answer?.message !== undefined) throw new Error(`${path}: ${answer.message}`);
    return answer;
  };
  return {
    url,
    storage: node.storage,
    api,
    requestAs,
    /** Each permission is `OPERATION RESOURCE NAME`. */
    async addUser(user, ...permissions) {
      await api(`users/${user}`, { password: PASSWORD, role: 'none' }, 'PUT');
      for (const [operation, resource, name] of permissions.map((permission) => permission.split(' ')))
        await api('rules', { effect: 'allow', user, operations: [operation], resource, name });
    },
    /** `segmentsOf` returns a shard's segments, oldest first, as `{ ageMs, bytes, offsets, instance? }`. */
    async plant(name, settings, segmentsOf) {
      const { id, shardCount } = await api('topics', { name, settings });
      const now = Date.now();
      const endState = Buffer.from(new ShardState().encode(now)).toString('base64');
      const puts = [];
      for (let shard = 0; shard < shardCount; shard++) {
        let [seq, end] = [1, 0];
        for (const { ageMs, bytes, offsets, instance = tierAt(ageMs), ...rest } of segmentsOf(shard)) {
          const row = {
            seq,
            id: segmentId(id, shard, seq),
            instance,
            incarnation: '',
            state: 'SEALED',
            epoch: 1,
            crc: 0,
          };
          const times = { minTs: 0, maxTs: Number.MAX_SAFE_INTEGER, appendMaxTs: Math.round(now - ageMs) };
          const content = { base: end, end: end + offsets, bytes, archived: instance !== 'local', endState };
          puts.push({
            key: segmentKey(id, shard, seq++),
            value: segmentCodec.encode({ ...row, ...times, ...content, ...rest }),
          });
          end += offsets;
        }
        const head = { epoch: 1, owner: 0, logStart: 0, reserved: end, nextSeq: seq };
        puts.push({ key: headKey(id, shard), value: headCodec.encode(head) });
      }
      const commits = Array.from({ length: Math.ceil(puts.length / 128) }, (_, at) =>
        puts.slice(128 * at, 128 * at + 128),
      );
      await Promise.all(commits.map((some) => metas[0].commit({ id: randomUUID(), puts: some })));
    },
    async stop() {
      await node.stop();
      await store.close();
      await rm(folder, { recursive: true, force: true });
    },
  };
}
