import { readFile, rm, writeFile } from 'node:fs/promises';
import { expect } from 'vitest';
import { eventually } from '../../../test/support/wait.ts';
import { command } from './node-fixture.ts';

/** Runs commands and requests against the node with this admin URL. */
export function tablesAt(url: string) {
  const attempt = (line: string) => command(line.split(' '), { env: { ROBUST_ADMIN_URL: url } });
  const run = async (line: string): Promise<string> => {
    const { code, out, error } = await attempt(line);
    expect(code, error).toBe(0);
    return out;
  };
  const list = async () => JSON.parse(await run('table ls --json'));
  const waitForTable = (name: string, isReady) =>
    eventually(
      async () => (await list()).find((table) => table.name === name),
      (table) => table !== undefined && isReady(table),
    );
  return {
    attempt,
    run,
    list,
    waitForTable,
    /** Creates a topic with one record, and waits until its table has it. */
    async createTable(topic: string) {
      await run(`topic create ${topic}`);
      await run(`pub ${topic} hello`);
      await run(`topic alter ${topic} --table-to directory --table-every 1s`);
      return waitForTable(topic, ({ rows }) => rows === 1);
    },
    /** Makes a table from `createTable` fail, by replacing its folder with a file. */
    async breakTable({ topic, location }) {
      // the hint is the last file that a commit writes
      await eventually(async () => Number(await readFile(`${location}/metadata/version-hint.text`, 'utf8')) === 2);
      await rm(location, { recursive: true });
      await writeFile(location, '');
      await run(`pub ${topic} more`);
      return waitForTable(topic, ({ problem }) => problem !== undefined);
    },
    async request(method: string, path: string, { login, body }: { login?: string; body?: string } = {}) {
      const headers = login === undefined ? {} : { authorization: `Basic ${btoa(login)}` };
      const response = await fetch(url + path, { method, headers, body });
      const text = await response.text();
      return { status: response.status, ...(text !== '' && JSON.parse(text)) };
    },
  };
}
