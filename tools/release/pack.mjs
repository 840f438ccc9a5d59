// Packs every public workspace for release: `npm run pack`, or `node tools/release/pack.mjs DIRECTORY` after `tsc -b`.
// In the repository, `exports` point to the source, so development needs no build. Node never strips types under
// node_modules, so the packed manifest points to dist.
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  copyFileSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join, relative, resolve } from 'node:path';
import { COMMIT } from '../../server/src/commit.ts';
import { COMMONJS_TESTING, writeCommonJsTesting } from './commonjs.ts';
import { MANUAL, relinkPages, stageManual } from './manual.ts';
import { publishedPackages } from './published.ts';
import { typesOfExports } from './types-versions.ts';
import { vendorMinio } from './vendor-minio.ts';

const root = JSON.parse(readFileSync('package.json', 'utf8'));
const { GITHUB_SERVER_URL: host, GITHUB_REPOSITORY: project } = process.env;
// npm's trusted publishing requires the repository in which the workflow runs
const repository = host && project ? { type: 'git', url: `git+${host}/${project}.git` } : root.repository;

const MANUAL_NOTE = `\nRobustMQ's manual is in the package \`@robustmq/server\`, at \`${MANUAL}/docs/README.md\`.\n`;

await packAll(resolve(process.argv[2] ?? 'packed'));

async function packAll(out) {
  mkdirSync(out, { recursive: true });
  for (const name of readdirSync(out)) if (name.endsWith('.tgz')) rmSync(join(out, name));
  for (const { folder, manifest } of publishedPackages()) {
    const stage = mkdtempSync(join(tmpdir(), 'robust-pack-'));
    try {
      stagePackage(folder, manifest, stage);
      if (folder === 'server') await writeCommonJsTesting(stage);
      if (folder === 'engines/s3') await vendorMinio(stage);
      execFileSync('npm', ['pack', '--silent', '--pack-destination', out], { cwd: stage, stdio: 'inherit' });
    } finally {
      rmSync(stage, { recursive: true });
    }
  }
}

function stagePackage(path, pkg, stage) {
  for (const entry of ['README.md', ...pkg.files.filter((file) => !file.startsWith('!'))])
    cpSync(join(path, entry), join(stage, entry), {
      recursive: true,
      filter: (from) => isShipped(path, relative(path, from)),
    });
  if (path === 'server') {
    stageManual(join(stage, MANUAL));
    relinkPages(stage, path, join(stage, MANUAL));
  } else {
    relinkPages(stage, path);
    appendFileSync(join(stage, 'README.md'), MANUAL_NOTE);
  }
  copyFileSync('LICENSE', join(stage, 'LICENSE'));
  writeFileSync(join(stage, 'package.json'), `${JSON.stringify(published(pkg, path), null, 2)}\n`);
}

/**
 * Whether a file belongs in the package. Excludes node_modules, and the outputs of removed sources, which the build
 * does not delete.
 */
function isShipped(path, file) {
  const [top, ...rest] = file.split('/');
  if (rest.includes('node_modules')) return false;
  if (top !== 'dist' || rest.length === 0 || !/\.(js|d\.ts)(\.map)?$/.test(file)) return true;
  return existsSync(join(path, 'src', rest.join('/').replace(/\.(js|d\.ts)(\.map)?$/, '.ts')));
}

/** The published manifest. Fields common to all packages come from the root manifest. */
function published({ private: _private, scripts: _scripts, devDependencies: _dev, ...pkg }, path) {
  const exports = Object.fromEntries(
    Object.entries(pkg.exports ?? {}).map(([key, source]) => [key, builtEntry(source)]),
  );
  if (path === 'server')
    exports['./testing'] = {
      require: { types: `./${COMMONJS_TESTING}.d.cts`, default: `./${COMMONJS_TESTING}.cjs` },
      ...exports['./testing'],
    };
  return {
    ...pkg,
    ...(path === 'server' && { files: [...pkg.files, MANUAL] }),
    author: root.author,
    // npm's field for the commit. The server reports it.
    gitHead: COMMIT,
    // The project has no public URL yet. Once the root manifest has one, every package inherits it.
    homepage: root.homepage,
    bugs: root.bugs,
    repository: repository && { ...repository, directory: path },
    ...(pkg.exports ? { exports, ...typesOfExports(exports) } : {}),
    publishConfig: { access: 'public' },
  };
}

function builtEntry(source) {
  if (typeof source !== 'string' || !source.endsWith('.ts')) return source;
  const dist = source.replace('./src/', './dist/').slice(0, -'.ts'.length);
  return { types: `${dist}.d.ts`, default: `${dist}.js` };
}
