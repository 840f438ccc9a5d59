import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, test } from 'vitest';
import { ClusterNodes } from '../../support/cluster-nodes.ts';
import { expectSurvivesOwnerKills } from './owner-kills.ts';

const folder = await mkdtemp(join(tmpdir(), 'robust-journal-'));
const nodes = new ClusterNodes({ folder, sets: ['engines.journal={use: journal}', 'defaults.engine=journal'] });

beforeAll(() => nodes.begin(), 120_000);

afterAll(async () => {
  await nodes.kill();
  await rm(folder, { recursive: true, force: true });
});

test('a journal topic loses nothing when its owner is killed twice in a row, and fails over within seconds', async () => {
  await expectSurvivesOwnerKills(nodes, 200);
}, 200_000);
