// Builds a release in packed/release/, and publishes nothing: `npm run release -- [--tag vVERSION] [--image NAME]`.
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { cpSync, globSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { parseArgs } from 'node:util';
import { parseDocument } from 'yaml';
import { CORE_VERSION } from '../../core/src/runtime/version.ts';
import { condaProgram, install } from '../install/install.ts';
import { dependencyTable } from './dependencies.ts';

const OUT = 'packed/release';

const { tag, image } = parseArgs({ options: { tag: { type: 'string' }, image: { type: 'string' } } }).values;
process.chdir(join(import.meta.dirname, '../..'));
if (tag !== undefined) checkTag(tag);
install('helm');
rmSync(OUT, { recursive: true, force: true });
mkdirSync(OUT, { recursive: true });

run('npm', 'run', '--silent', 'pack');
for (const file of globSync('packed/*.tgz')) cpSync(file, join(OUT, basename(file)));
run('npm', 'pack', '--pack-destination', OUT);
packChart();
writeFileSync(join(OUT, 'dependencies.tsv'), dependencyTable());
// last, so that a folder with this file is complete
writeFileSync(join(OUT, 'SHA256SUMS'), readdirSync(OUT).toSorted().map(checksumLine).join(''));
console.log(`Built RobustMQ ${CORE_VERSION} in ${OUT}/`);

function checkTag(given: string): void {
  if (given !== `v${CORE_VERSION}`)
    fail(
      `The tag is ${given}, but the version is ${CORE_VERSION}. Use the tag v${CORE_VERSION}, or run tools/release/set-version.ts.`,
    );
  if (execFileSync('git', ['status', '--porcelain']).length > 0)
    fail('There are uncommitted changes. Commit them first, because the packages record the current commit.');
}

function fail(message: string): never {
  console.error(message);
  process.exit(1);
}

function run(program: string, ...args: string[]): void {
  execFileSync(program, args, { stdio: 'inherit' });
}

/** The chart defaults to this release's image. It is renamed, because Helm gives it the name of the root tarball. */
function packChart(): void {
  const stage = join(OUT, 'chart');
  cpSync('docker/chart', stage, { recursive: true });
  const values = parseDocument(readFileSync(join(stage, 'values.yaml'), 'utf8'));
  values.setIn(['image', 'tag'], CORE_VERSION);
  if (image !== undefined) values.setIn(['image', 'repository'], image);
  writeFileSync(join(stage, 'values.yaml'), values.toString());
  execFileSync(condaProgram('helm'), ['package', stage, '--destination', stage]);
  cpSync(join(stage, `robustmq-${CORE_VERSION}.tgz`), join(OUT, `chart-robustmq-${CORE_VERSION}.tgz`));
  rmSync(stage, { recursive: true });
}

function checksumLine(file: string): string {
  const bytes = readFileSync(join(OUT, file));
  return `${createHash('sha256').update(bytes).digest('hex')}  ${file}\n`;
}
