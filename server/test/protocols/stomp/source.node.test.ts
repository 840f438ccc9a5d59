import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { EXAMPLE, ROOT } from './stomp-client.ts';

const PAGE = 'reference/plug-ins/writing-a-broker.md';
const source = readdirSync(join(EXAMPLE, 'src'))
  .map((name) => readFileSync(join(EXAMPLE, 'src', name), 'utf8'))
  .join('');

test('the example has at most 300 lines and imports only public entry points', () => {
  expect(source.split('\n').length).toBeLessThanOrEqual(300);
  const imports = [...source.matchAll(/(?:from |import[ (])'(?!\.\/\w+\.ts')(.+)'/g)].map(([, name]) => name);
  expect(new Set(imports)).toEqual(new Set(['@robustmq/broker-common', '@robustmq/core', '@robustmq/core/broker']));
});

test("the guide's code is the example's", () => {
  const unindented = (text: string): string => text.replace(/^ +/gm, '');
  const blocks = [...readFileSync(join(ROOT, 'docs', PAGE), 'utf8').matchAll(/^```ts\n(.*?)^```/gms)];
  expect(blocks).not.toHaveLength(0);
  for (const [, code] of blocks) expect(unindented(source)).toContain(unindented(code));
});
