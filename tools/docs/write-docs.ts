// `npm run docs`: writes the generated sections of docs/.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pages, ROOT } from './docs.ts';

for (const { path, text } of await pages()) {
  writeFileSync(join(ROOT, path), text);
  console.log(`wrote ${path}`);
}
