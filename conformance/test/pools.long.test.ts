import { once } from 'node:events';
import { connect, createServer, type Socket } from 'node:net';
import { openWorld, settingsOf } from '@robustmq/conformance';
import { expect, onTestFinished, test } from 'vitest';
import { broken, MEMORY_ENGINE } from '../mutants/mutant.ts';
import { runScorecard } from '../src/scorecard.ts';

test.for([
  ['a pool of 100 connections', 100, 0, /^passed/],
  ['a pool of 100 connections with an idle timer each', 100, 100, /^passed/],
  ['a connection per segment', Infinity, 0, /of TCPSocketWrap keep the process alive with 500 idle segments/],
  ['a pool, and a timer per segment', 100, Infinity, /of Timeout keep the process alive with 500 idle segments/],
])('SHARD-251 judges an engine with %s', { timeout: 60_000 }, async ([, maxSockets, maxTimers, result]) => {
  // only the engine's end of a connection keeps the process alive, as with a service in another process
  const server = createServer((socket) => socket.on('error', () => {}).unref()).listen(0, '127.0.0.1');
  await once(server, 'listening');
  const sockets: Socket[] = [];
  const timers: NodeJS.Timeout[] = [];
  onTestFinished(async () => {
    for (const timer of timers) clearTimeout(timer);
    await Promise.all(sockets.map((socket) => once(socket.resetAndDestroy(), 'close')));
    server.close();
  });
  const definition = broken(MEMORY_ENGINE, (engine) => ({
    async create(id, options) {
      if (timers.length < maxTimers) timers.push(setTimeout(() => {}, 60_000));
      if (sockets.length < maxSockets) {
        sockets.push(connect(server.address().port, '127.0.0.1'));
        await once(sockets.at(-1), 'connect');
      }
      return await engine.create(id, options);
    },
  }));
  const open = () => openWorld(definition, { config: settingsOf(definition) });
  const card = await runScorecard(definition, { kind: 'engine', open }, { only: ['SHARD-251'], effort: 1e-9 });
  expect(card.failed[0]?.error.message ?? (card.passed.length > 0 ? 'passed' : 'did not run')).toMatch(result);
});
