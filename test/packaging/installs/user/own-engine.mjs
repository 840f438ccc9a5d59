// Starts a node with robust.yaml, runs $SCRIPT against it, and reads a record from the engine `mine` after a restart.
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdtempSync } from 'node:fs';
import { withNode } from './with-node.mjs';

const options = {
  data: mkdtempSync('data-'),
  flags: ['-c', 'robust.yaml'],
  sets: ['storage.maintenanceIntervalMs=200'],
};
await withNode(options, async ({ admin, run }) => {
  execFileSync('sh', ['-ec', process.env.SCRIPT], {
    stdio: 'inherit',
    env: { ...process.env, ROBUST_ADMIN_URL: admin },
  });
  await run('topic', 'create', 'own', '--engine', 'mine');
  await run('pub', 'own', 'stored');
});
await withNode(options, async ({ read }) => assert.equal(await read('own'), 'stored\n'));
