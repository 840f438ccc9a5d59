import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { publishedPackages } from '../../../tools/release/published.ts';
import { ROOT } from '../../support/root.ts';

const manifestOf = (folder: string) => JSON.parse(readFileSync(join(ROOT, folder, 'package.json'), 'utf8'));

test("every package requires the major version of Node's types and of the Node that npm installs", () => {
  const major = Number.parseInt(manifestOf('node_modules/@types/node').version, 10);
  expect(manifestOf('.').optionalDependencies.node).toBe(`^${major}.0.0`);
  for (const { folder } of [{ folder: '.' }, ...publishedPackages()])
    expect(manifestOf(folder).engines.node, folder).toBe(`>=${major}`);
});
