/** Runs the README's examples in a folder that looks like a clone. ./guide runs the one with real clients. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { codeBlocksOf, inlineCodeOf } from '../support/manual-section.ts';
import { ServerProcess } from '../support/server-process.ts';

const blocksOf = (heading: string) => codeBlocksOf('../README.md', heading).map(({ text }) => text);
const inline = (start: string) => inlineCodeOf('../README.md', start);
const [rules] = blocksOf('Choose an engine for each topic');
const [engine] = blocksOf('Write an engine');

let cwd: string;
let server: ServerProcess;
beforeAll(async () => {
  cwd = mkdtempSync(join(tmpdir(), 'robust-readme-'));
  for (const name of ['bin', 'node_modules']) symlinkSync(join(import.meta.dirname, '../..', name), join(cwd, name));
  writeFileSync(join(cwd, 'package.json'), '{}');
  writeFileSync(join(cwd, 'robust.yaml'), rules + inline('engines:'));
  writeFileSync(join(cwd, 'my-engine.mjs'), engine);
  server = new ServerProcess({ cwd, data: 'data', config: 'robust.yaml', sets: ['storage.maintenanceIntervalMs=200'] });
  await server.ready();
});
afterAll(async () => {
  await server?.stop();
  rmSync(cwd, { recursive: true });
});

async function run(script: string): Promise<string> {
  const env = {
    PATH: process.env.PATH,
    HOME: cwd,
    ROBUST_ADMIN_URL: `http://127.0.0.1:${server.ports.admin}`,
    npm_config_offline: 'true',
    npm_config_update_notifier: 'false',
  };
  return (await promisify(execFile)('sh', ['-ec', script], { cwd, env })).stdout;
}

test('the example with real clients is the one that the guide runs', () => {
  const [{ text }] = codeBlocksOf('guide/2-connect.md', 'Publish with MQTT, read with Kafka');
  expect(blocksOf('Keep your client')).toEqual([text]);
});

test("the engine loads without a warning of Node's, also in a project that `npm init` has made", () => {
  expect(server.log).not.toContain('Warning:');
});

test('a rule puts a topic in memory, and its record then moves to the disk', async () => {
  const [publish, describe] = ['pub metrics 21.5', 'topic describe metrics'].map((line) => `bin/robust-server ${line}`);
  const alter = inline('bin/robust-server topic alter');
  expect(await run(`${publish}\n${describe}`)).toMatch(/OPEN +memory/);
  expect(await run(`${alter}\n${describe}`)).toMatch(/SEALED +local/);
});

test("the guide's forecast prices both tiers without credentials", async () => {
  const output = await run(`PATH=$PWD/bin:$PATH\n${codeBlocksOf('guide/4-archive.md', 'Forecast the cost')[0].text}`);
  for (const tier of ['warm', 'cold']) expect(output).toMatch(new RegExp(`${tier} .*\\d\\.\\d\\d`));
});

test("the README's engine stores a topic", async () => {
  const lines = ['topic create t --engine mine', 'pub t stored', 'sub t --from start --count 1'];
  expect(await run(lines.map((line) => `bin/robust-server ${line}`).join('\n'))).toMatch(/^stored$/m);
});

test("the README's engine passes the conformance checks of a store", async () => {
  expect(await run(inline('npx --no-install robust-conformance'))).toMatch(
    /All MUST (of this run )?passed|No MUST failed/,
  );
}, 300_000);
