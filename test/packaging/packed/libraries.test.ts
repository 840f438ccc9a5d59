import { globSync, readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { licensePage } from '../../../tools/release/licenses.ts';

test.each(['abstract-logging', '@nodable/entities'])(
  '%s has no license file, and is bundled with its notice',
  (name) => {
    expect(licensePage([`node_modules/${name}/index.js`])).toMatch(
      /Copyright \(c\) .+\n\nPermission is hereby granted/,
    );
  },
);

// The root manifest overrides decode-uri-component with a patched version, which query-string 7 cannot call.
test('only minio uses query-string, and never to decode', () => {
  const { packages } = JSON.parse(readFileSync('package-lock.json', 'utf8'));
  const usersOf = (name: string) => Object.keys(packages).filter((folder) => packages[folder].dependencies?.[name]);
  expect(usersOf('decode-uri-component')).toEqual(['node_modules/query-string']);
  expect(usersOf('query-string')).toEqual(['node_modules/minio']);
  const calls = globSync('node_modules/minio/dist/esm/**/*.mjs').flatMap((file) => {
    const code = readFileSync(file, 'utf8');
    if (!code.includes("'query-string'")) return [];
    const [, alias] = /(\w+) from 'query-string'/.exec(code);
    return code.match(new RegExp(String.raw`(?<=\b${alias}\.)\w+`, 'g'));
  });
  expect(new Set(calls)).toEqual(new Set(['stringify']));
});
