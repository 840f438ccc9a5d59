// `npm test -- raft-core` checks that the shipped WebAssembly file matches a build of its source, and that etcd's own
// Raft tests also pass as WebAssembly.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { brotliDecompressSync } from 'node:zlib';
import { ROOT } from '../../support/root.ts';

const BUILD_DIR = join(ROOT, '.cache/raft-core');
const TIMEOUT_MS = 240_000;

const digest = (bytes) => createHash('sha256').update(bytes).digest('hex');
const shipped = digest(brotliDecompressSync(readFileSync(join(ROOT, 'meta/raft-core/raft.wasm.br'))));
const rebuilt = digest(readFileSync(join(BUILD_DIR, 'raft.wasm')));
let passed = 0;
let failed = 0;
if (shipped === rebuilt) passed++;
else {
  failed++;
  console.log(`raft.wasm.br holds ${shipped}, its source gives ${rebuilt}: run meta/raft-core/build.sh`);
}

for (const name of ['', 'confchange', 'quorum', 'tracker']) {
  const cwd = join(BUILD_DIR, 'etcd', name);
  const args = ['--no-warnings', join(import.meta.dirname, 'wasi.ts'), 'tests.wasm', '-test.v'];
  const { status, stdout, stderr } = spawnSync(process.execPath, args, {
    cwd,
    encoding: 'utf8',
    timeout: TIMEOUT_MS,
    maxBuffer: 2 ** 30,
  });
  const ends = [...stdout.matchAll(/^\s*--- (PASS|FAIL): (\S+)/gm)].map(([, end, test]) => ({ end, test }));
  const wrong = ends.filter(({ end }) => end === 'FAIL');
  const good = ends.length - wrong.length;
  console.log(`go.etcd.io/raft/v3/${name}: ${good} ok${wrong.map(({ test }) => `, ${test} FAILED`).join('')}`);
  passed += good;
  failed += wrong.length;
  if (wrong.length > 0 || (status === 0 && good > 0)) continue;
  failed++;
  console.log(`it ended with ${status}\n${(stdout + stderr).slice(-4000)}`);
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
