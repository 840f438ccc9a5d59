import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { RobustError, systemClock } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { createLogger } from '../../node/logger.ts';
import { startNode } from '../../node/node.ts';
import { nodeConfig } from '../../node/node-config.ts';
import { AdminClient } from '../admin-client.ts';
import { EXIT, Flags, type Io } from '../command.ts';
import { MqttPublisher } from './mqtt-publisher.ts';
import { createTopics, DESCRIPTION, generateTraffic, SETTINGS } from './scenario.ts';

/** Runs the demo until a signal arrives or the terminal closes, and then removes its data. */
export async function runDemo(io: Io): Promise<number> {
  const hangup = new AbortController();
  io.onHangup?.(() => hangup.abort());
  const signal = AbortSignal.any([io.signal, hangup.signal]);
  const data = createDirectory();
  const remove = (): void => rmSync(data, { recursive: true, force: true, maxRetries: 3 });
  // a second signal or an uncaught error ends the process without running `finally`
  process.once('exit', remove);
  try {
    // the user's address and credentials are meant for another node
    await runNode(data, { ...io, env: {}, signal });
  } catch (error) {
    if (!signal.aborted) throw error;
  } finally {
    process.off('exit', remove);
    remove();
  }
  io.out('Stopped the demo and removed its data.\n');
  return EXIT.ok;
}

function createDirectory(): string {
  try {
    return mkdtempSync(join(tmpdir(), 'robust-demo-'));
  } catch (cause) {
    throw new RobustError('IO_ERROR', `cannot create a temporary directory: ${errorMessage(cause)}`, {
      hint: 'Set TMPDIR to a writable directory',
      cause,
    });
  }
}

async function runNode(data: string, io: Io): Promise<void> {
  const { signal } = io;
  const config = await nodeConfig({ cwd: data, data, sets: SETTINGS });
  const logger = createLogger(config.log, { write: io.error });
  const node = await startNode(config, { logger, signal });
  const portOf = (name: string): number => node.listeners().find(({ protocol }) => protocol === name)?.port ?? 0;
  const url = `http://127.0.0.1:${portOf('admin')}`;
  const admin = new AdminClient({ flags: new Flags(new Map([['admin', [url]]])), io });
  const mqtt = new MqttPublisher(portOf('mqtt'));
  try {
    await createTopics(admin);
    io.out(`RobustMQ demo: a real node with generated data.

  Dashboard  ${url}
  Timeline   ${url}/#/topics/orders
  MQTT       127.0.0.1:${portOf('mqtt')}
  Kafka      127.0.0.1:${portOf('kafka')}
  Data       ${data}

${DESCRIPTION}

For other commands: export ROBUST_ADMIN_URL=${url}
Press Control-C to stop the demo and remove its data.
`);
    await generateTraffic({ admin, mqtt, logger, signal, clock: systemClock });
  } finally {
    mqtt.close();
    await node.stop();
  }
}
