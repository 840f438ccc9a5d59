// Starts a node with the command in the arguments, publishes a record, reads it, and loads the dashboard.
import assert from 'node:assert/strict';
import { withNode } from './with-node.mjs';

const options = { command: process.argv.slice(2), start: process.env.START_COMMAND?.split(' ') };
await withNode(options, async ({ admin, run, read }) => {
  await run('pub', 'topic', 'hello');
  assert.equal(await read('topic'), 'hello\n');
  assert.equal((await fetch(`${admin}/dashboard/preact.js`)).status, 200);
});
console.log('ok');
