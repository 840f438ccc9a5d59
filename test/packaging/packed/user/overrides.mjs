// npm ignores the `overrides` of a dependency, so a library that we override must not reach users through ours.
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';

const installed = Object.keys(JSON.parse(readFileSync('package-lock.json', 'utf8')).packages);
assert.ok(installed.includes('node_modules/@robustmq/engine-s3'));
const overridden = process.argv.slice(2);
assert.deepEqual(
  installed.filter((folder) => overridden.some((name) => folder.endsWith(`node_modules/${name}`))),
  [],
);
