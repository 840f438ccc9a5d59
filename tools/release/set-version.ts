// Sets the version of a release everywhere: `node tools/release/set-version.ts 1.2.3`.
import { writeFileSync } from 'node:fs';
import { filesWithVersion } from './version-files.ts';

const [version = ''] = process.argv.slice(2);
if (!/^\d+\.\d+\.\d+$/.test(version)) {
  console.error('Usage: node tools/release/set-version.ts MAJOR.MINOR.PATCH');
  process.exit(2);
}
for (const { path, text } of filesWithVersion(version)) writeFileSync(path, text);
