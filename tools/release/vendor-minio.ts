// `minio` depends on a version of decode-uri-component that has an advisory. Our `overrides` replace it, but npm reads
// them only in the root project. So the packed S3 engine contains a bundle of `minio`, made from our locked versions.
import { readFileSync, writeFileSync } from 'node:fs';
import { join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'rolldown';
import { licensePage } from './licenses.ts';

export const VENDORED = 'minio';
const IMPORTER = 'dist/store/minio-store.js';

/** Writes `vendor/` into a staged copy of the S3 engine, and makes the engine and its manifest use it. */
export async function vendorMinio(stage: string): Promise<void> {
  const { output } = await build({
    input: fileURLToPath(import.meta.resolve(VENDORED)),
    platform: 'node',
    tsconfig: false,
    onLog: (level, log, report) => report(level === 'warn' ? 'error' : level, log),
    output: { file: join(stage, 'vendor/minio.js'), keepNames: true, comments: { legal: true, jsdoc: false } },
  });
  const modules = output[0].moduleIds.map((id) => relative('.', id));
  writeFileSync(join(stage, 'vendor/THIRD-PARTY.md'), licensePage(modules));

  const code = readFileSync(join(stage, IMPORTER), 'utf8');
  if (!code.includes(`import('${VENDORED}')`)) throw new Error(`${IMPORTER} no longer imports ${VENDORED}`);
  writeFileSync(join(stage, IMPORTER), code.replace(`import('${VENDORED}')`, "import('../../vendor/minio.js')"));

  const manifest = JSON.parse(readFileSync(join(stage, 'package.json'), 'utf8'));
  delete manifest.dependencies[VENDORED];
  manifest.files.push('vendor');
  writeFileSync(join(stage, 'package.json'), `${JSON.stringify(manifest, null, 2)}\n`);
}
