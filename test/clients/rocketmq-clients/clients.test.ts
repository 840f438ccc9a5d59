import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { prepare } from '../../support/remoting-wire.ts';
import { type Broker, startBroker } from './broker.ts';
import { CLIENTS, type Program, SCENARIOS, startProgram } from './scenarios.ts';

const home = await mkdtemp(join(tmpdir(), 'robust-rocketmq-'));
const programs = new Map<string, Program>();
let broker: Broker | undefined;
let begun: Promise<void> | undefined;

afterAll(async () => {
  await Promise.all([...programs.values()].map((program) => program.end()));
  await broker?.stop();
  await rm(home, { recursive: true });
});

for (const client of CLIENTS)
  for (const scenario of client.scenarios) {
    const name = `${client.name}-${scenario}`;
    const [what, answer] = SCENARIOS[scenario];
    test.concurrent(`${name}: ${what}`, async ({ task }) => {
      const chosen = task.file.tasks.filter(({ mode }) => mode === 'run');
      begun ??= begin(chosen.map((one) => one.name.slice(0, one.name.indexOf(':'))));
      await begun;
      const program = programs.get(client.name);
      expect(await program?.answer(name), program?.log()).toBe(answer);
    });
  }

/**
 * Starts the broker and the client programs. Scenarios spend most of their time waiting, so all those selected by `-t`
 * run concurrently.
 */
async function begin(names: readonly string[]): Promise<void> {
  broker = await startBroker();
  const failing = names.filter((name) => name.endsWith('dead'));
  // Create the retry topic in advance, because the Go client polls for new topics only twice a minute.
  const retries = failing.includes('go-dead') ? ['%RETRY%go-dead'] : [];
  await prepare(broker.remoting, [...names, ...failing.map((name) => `%DLQ%${name}`), ...retries], names);
  for (const client of CLIENTS) {
    const own = names.filter((name) => name.startsWith(`${client.name}-`));
    if (own.length === 0) continue;
    const program = startProgram(client, broker, home, own);
    programs.set(client.name, program);
    // start one program at a time: the remoting clients have fixed timeouts of 3 s
    await Promise.race(own.map(program.answer));
  }
}
