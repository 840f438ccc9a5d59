// Checks packages before they are published: `node tools/release/publish-checks.ts DIRECTORY_OF_TARBALLS`, after `npm
// run pack`. Our own rules are in tools/release/publish-rules.ts. publint and are-the-types-wrong check how other tools
// will see the package.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { publint } from 'publint';
import { formatMessage } from 'publint/utils';
import { brokenRules, type Manifest } from './publish-rules.ts';

const tarballs = resolve(process.argv[2] ?? 'packed');
const files = readdirSync(tarballs).filter((name) => name.endsWith('.tgz'));
if (files.length === 0) throw new Error(`no tarballs in ${tarballs}: run npm run pack first`);

let failed = 0;
for (const file of files) {
  const folder = mkdtempSync(join(tmpdir(), 'robust-publish-'));
  try {
    execFileSync('tar', ['xzf', join(tarballs, file), '-C', folder]);
    const unpacked = join(folder, 'package');
    // npm has just packed this manifest
    const manifest = JSON.parse(readFileSync(join(unpacked, 'package.json'), 'utf8')) as Manifest;
    const problems = [
      ...brokenRules(unpacked, manifest),
      ...(await publintProblems(unpacked, manifest)),
      ...(manifest.exports === undefined ? [] : typeProblems(join(tarballs, file))),
    ];
    failed += problems.length > 0 ? 1 : 0;
    console.log(`${problems.length === 0 ? 'ok    ' : 'not ok'} ${manifest.name} ${manifest.version}`);
    for (const problem of problems) console.log(`       ${problem}`);
  } finally {
    rmSync(folder, { recursive: true });
  }
}
console.log(`publish checks: passed ${files.length - failed}, failed ${failed}`);
process.exitCode = failed === 0 ? 0 : 1;

async function publintProblems(pkgDir: string, manifest: Manifest): Promise<string[]> {
  const { messages } = await publint({ pkgDir, pack: false, strict: true });
  return (
    messages
      .filter(({ type }) => type !== 'suggestion')
      .map((message) => `publint: ${formatMessage(message, { ...manifest }, { color: false })}`)
      // the template's manifest belongs to the project generated from it
      .filter((problem) => !problem.startsWith('publint: ./template/'))
  );
}

/** The packages are ESM only, so `require` under older module resolutions is not checked. */
function typeProblems(tarball: string): string[] {
  const attw = join(import.meta.dirname, '../../node_modules/.bin/attw');
  const { status, stdout, stderr } = spawnSync(attw, [tarball, '--profile', 'esm-only', '--no-emoji', '--no-color'], {
    encoding: 'utf8',
  });
  return status === 0 ? [] : [`are the types wrong: ${stdout}${stderr}`];
}
