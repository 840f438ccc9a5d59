/** Clients that write and read one topic, and never stop. Each keeps its own record of what happened. */
import { setTimeout as sleep } from 'node:timers/promises';
import amqp from 'amqplib';
import mqtt from 'mqtt';
import { startJava } from '../../clients/kafka-clients/clients.ts';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';

export interface Report {
  readonly acknowledged: readonly string[];
  /** Once for each time that a reader has finished a message. */
  readonly read: readonly string[];
  readonly errors: readonly string[];
}

export interface Clients {
  report(): Promise<Report>;
  end(): Promise<unknown>;
}

const PAUSE_MS = 10;

export async function javaClients(nodes: ClusterNodes, topic: string, protocol: string): Promise<Clients> {
  const program = startJava(nodes.ids.map((id) => `127.0.0.1:${nodes.portsOf(id).kafka}`).join());
  await program.do('steady', { topic, protocol });
  return { report: async () => (await program.do('report', {})) as Report, end: () => program.end() };
}

/** A device publishes on one node, and a persistent session reads on another. */
export async function mqttClients(nodes: ClusterNodes, topic: string): Promise<Clients> {
  const { report, repeat, stop } = record();
  const url = (id: number): string => `mqtt://127.0.0.1:${nodes.portsOf(id).mqtt}`;
  const reader = await mqtt.connectAsync(url(1), { clientId: `reader-${topic}`, clean: false });
  reader.on('message', (_, payload) => report.read.push(`${payload}`));
  await reader.subscribeAsync(`${topic}/#`, { qos: 1 });
  const device = await mqtt.connectAsync(url(2), { protocolVersion: 5 });
  void repeat(async (value) => {
    await device.publishAsync(`${topic}/${Number(value) % 7}`, value, { qos: 1 });
    report.acknowledged.push(value);
  });
  return { report: async () => report, end: () => Promise.all([stop(), reader.endAsync(true), device.endAsync(true)]) };
}

/** The worker declares its queue again when it is cancelled. */
export async function amqpClients(nodes: ClusterNodes, queue: string): Promise<Clients> {
  const { report, repeat, stop } = record();
  const [sender, worker] = await Promise.all(
    [1, 2].map((id) => amqp.connect(`amqp://127.0.0.1:${nodes.portsOf(id).amqp}`)),
  );
  const [out, into] = [await sender.createConfirmChannel(), await worker.createChannel()];
  await into.prefetch(1);
  const work = async (): Promise<void> => {
    await into.assertQueue(queue);
    await into.consume(queue, async (message) => {
      if (message === null) return await work().catch((error) => report.errors.push(`${error}`));
      // a backlog builds up at first
      if (report.read.length < 100) await sleep(5 * PAUSE_MS);
      report.read.push(`${message.content}`);
      into.ack(message);
    });
  };
  await work();
  const returned = new Set<string>();
  out.on('return', ({ content }) => returned.add(`${content}`));
  void repeat(async (value) => {
    out.sendToQueue(queue, Buffer.from(value), { persistent: true, mandatory: true });
    await out.waitForConfirms();
    if (!returned.has(value)) report.acknowledged.push(value);
  });
  return { report: async () => report, end: () => Promise.all([stop(), sender.close(), worker.close()]) };
}

function record() {
  const report = { acknowledged: [] as string[], read: [] as string[], errors: [] as string[] };
  let isRunning = true;
  const repeat = async (send: (value: string) => Promise<void>): Promise<void> => {
    for (let sent = 0; isRunning; await sleep(PAUSE_MS))
      await send(String(sent++)).catch((error) => report.errors.push(`${error}`));
  };
  const stop = (): void => {
    isRunning = false;
  };
  return { report, repeat, stop };
}
