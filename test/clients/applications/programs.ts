/**
 * Complete applications, set up through their own configuration files. kcat and mosquitto's clients feed them, and read
 * their output.
 */
import { execFile } from 'node:child_process';
import { globSync } from 'node:fs';
import { appendFile, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { freePort } from '../../support/free-port.ts';
import { Daemon } from '../../support/servers/daemon.ts';
import { until } from '../../support/wait.ts';
import { connectWorker, wordCount } from '../kafka-clients/application.ts';
import { Kcat } from '../kafka-clients/kcat.ts';
import { nodeRed } from '../mqtt-clients/node-red.ts';
import type { Route, Routes, Site } from './route.ts';
import { TopicReader } from './topic-reader.ts';

const run = promisify(execFile);
const RSYSLOG = join(import.meta.dirname, '../../../.cache/rsyslog');
const TELEGRAF = join(import.meta.dirname, '../../../.cache/telegraf/telegraf');

export const PROGRAMS: Routes = {
  'Kafka Streams': kafkaStreamsRoute,
  'Kafka Connect': kafkaConnectRoute,
  'Node-RED': nodeRedRoute,
  Telegraf: telegraf,
  rsyslog,
  mosquitto_sub: mosquittoSubRoute,
};

/**
 * Runs a word count. Each input line has two words: a unique number, and `all`. If the application loses its state, it
 * emits the same count for `all` twice.
 */
async function kafkaStreamsRoute(site: Site): Promise<Route> {
  await site.create('lines', 'counts');
  const route = await writingTo(site, 'counts', wordCount(site.folder, site.kafka));
  let all = 0;
  const isNextCommonCount = (line: string): boolean => line === `all ${all + 1}` && ++all > 0;
  return {
    ...route,
    promise: 'exactly once',
    send: (values) =>
      produce(
        site,
        'lines',
        values.map((value) => `${value} all`),
      ),
    receive: async () =>
      (await route.receive(0)).filter((line) => !isNextCommonCount(line)).map((line) => line.replace(/ 1$/, '')),
  };
}

async function kafkaConnectRoute(site: Site): Promise<Route> {
  const [url, file] = [`http://127.0.0.1:${await freePort()}`, join(site.folder, 'source')];
  await site.create('copied');
  const route = await writingTo(site, 'copied', connectWorker(site.folder, site.kafka, url, 3), 'promised');
  const config = { 'connector.class': 'FileStreamSource', file, topic: 'copied', 'exactly.once.support': 'required' };
  const request = { method: 'PUT', headers: { 'content-type': 'application/json' }, body: JSON.stringify(config) };
  const task = `${url}/connectors/file/tasks/0`;
  let added: Promise<void> | undefined;
  return {
    ...route,
    promise: 'exactly once',
    send: (values) => appendFile(file, linesOf(values)),
    async receive() {
      // a task whose transactional id has expired needs a manual restart; other failures are left in place
      const status = await fetch(`${task}/status`).then(
        (answer) => answer.text(),
        () => 'starting',
      );
      if (status.includes('InvalidPidMappingException')) await fetch(`${task}/restart`, { method: 'POST' });
      return route.receive(0);
    },
    async restart() {
      await route.restart();
      added ??= until('the connector', async () => (await fetch(`${url}/connectors/file/config`, request)).ok);
      await added;
    },
  };
}

/**
 * Node-RED reads from MQTT with MQTT.js and writes to a file. Its `mqtt out` node cannot be used here: with any broker,
 * after a reconnect it drops every message that arrives until MQTT.js has resent its unacknowledged ones.
 * `mqtt-clients` tests that node without reconnects.
 */
async function nodeRedRoute(site: Site): Promise<Route> {
  await beginSession(site, 'red/in');
  const session = { protocolVersion: '4', clientid: site.id, cleansession: false, keepalive: '15' };
  const file = join(site.folder, 'out');
  const out = {
    z: 'flow',
    type: 'file',
    filename: file,
    filenameType: 'str',
    appendNewline: true,
    overwriteFile: 'false',
  };
  const program = await nodeRed(site.folder, [
    { id: 'flow', type: 'tab' },
    { id: 'broker', type: 'mqtt-broker', broker: '127.0.0.1', port: site.mqttPort, autoConnect: true, ...session },
    {
      z: 'flow',
      broker: 'broker',
      qos: '1',
      id: 'in',
      type: 'mqtt in',
      topic: 'red/in',
      datatype: 'utf8',
      wires: [['out']],
    },
    { ...out, id: 'out', wires: [] },
  ]);
  return {
    ...(await appendingTo(file, program)),
    losesMessagesOnRestart: true,
    send: (values) => publish(site, 'red/in', values),
  };
}

/**
 * From MQTT (Paho) to the Kafka protocol (sarama). Telegraf acknowledges a message only after writing it, so it can be
 * killed at any time.
 */
async function telegraf(site: Site): Promise<Route> {
  await site.create('metrics');
  await beginSession(site, 'telegraf/in');
  const file = join(site.folder, 'telegraf.conf');
  await writeFile(
    file,
    `[agent]
interval = "1s"
flush_interval = "1s"
skip_processors_after_aggregators = true

[[inputs.mqtt_consumer]]
servers = ["tcp://127.0.0.1:${site.mqttPort}"]
topics = ["telegraf/in"]
qos = 1
client_id = "${site.id}"
persistent_session = true
startup_error_behavior = "retry"
data_format = "value"
data_type = "integer"

[[outputs.kafka]]
brokers = ["${site.kafka}"]
topic = "metrics"
required_acks = -1
startup_error_behavior = "retry"
data_format = "template"
template = '{{.Field "value"}}'
`,
  );
  return {
    ...(await writingTo(site, 'metrics', new Daemon([TELEGRAF, '--config', file]), 'counted')),
    send: (values) => publish(site, 'telegraf/in', values),
  };
}

/** rsyslog copies one topic to another, with a single producer for the life of the process. */
async function rsyslog(site: Site): Promise<Route> {
  await site.create('logs-in', 'logs-out');
  const [file, broker] = [join(site.folder, 'rsyslog.conf'), `broker=["${site.kafka}"]`];
  await writeFile(
    file,
    `module(load="imkafka")
module(load="omkafka")
template(name="raw" type="string" string="%rawmsg%")
input(type="imkafka" ${broker} topic="logs-in" consumergroup="rsyslog" ruleset="on" confParam=["auto.offset.reset=earliest", "session.timeout.ms=10000"])
ruleset(name="on") { action(type="omkafka" ${broker} topic="logs-out" template="raw" partitions.auto="on" resubmitOnFailure="on" action.resumeRetryCount="-1" action.resumeInterval="1") }
action(type="omfile" file="${site.folder}/own.log")
`,
  );
  const [modules = ''] = globSync(join(RSYSLOG, 'usr/lib/*/rsyslog'));
  const command = [
    'env',
    `LD_LIBRARY_PATH=${dirname(modules)}`,
    'RSYSLOG_DFLT_LOG_INTERNAL=1',
    join(RSYSLOG, 'usr/sbin/rsyslogd'),
  ];
  const program = new Daemon([...command, '-n', '-iNONE', '-M', modules, '-f', file]);
  return {
    ...(await writingTo(site, 'logs-out', program)),
    losesMessagesOnRestart: true,
    send: (values) => produce(site, 'logs-in', values),
  };
}

/** Messages are produced over the Kafka protocol, and mosquitto_sub reads them through a shared subscription. */
async function mosquittoSubRoute(site: Site): Promise<Route> {
  await site.create('orders');
  const filter = '$share/workers/orders/#';
  await beginSession(site, filter);
  const lines: string[] = [];
  const program = new Daemon(['mosquitto_sub', ...mosquitto(site, filter), '-c', '-i', site.id], (line) =>
    lines.push(line),
  );
  return {
    ...routeOf(lines, program),
    losesMessagesOnRestart: true,
    send: (values) => produce(site, 'orders', values),
  };
}

/**
 * The receiving side of a route whose program writes to a topic.
 * @param order whether the order within each partition is guaranteed (`promised`) or only reported (`counted`); omitted
 * if the program mixes its input partitions
 */
async function writingTo(
  { kafka }: Site,
  topic: string,
  program: Daemon,
  order?: 'promised' | 'counted',
): Promise<Omit<Route, 'send'>> {
  const lines: string[] = [];
  const reader = await TopicReader.start(kafka, topic, (line) => lines.push(line));
  return {
    ...routeOf(lines, program, reader.daemon),
    ...(order && { order: { isGuaranteed: order === 'promised', laneOf: (value) => reader.partitionOf(value) } }),
  };
}

async function appendingTo(file: string, program: Daemon): Promise<Omit<Route, 'send'>> {
  await writeFile(file, '');
  let taken = 0;
  return {
    ...routeOf([], program),
    order: { isGuaranteed: true, laneOf: () => 0 },
    async receive() {
      const lines = (await readFile(file, 'utf8')).split('\n').slice(taken, -1);
      taken += lines.length;
      return lines;
    },
  };
}

function routeOf(lines: string[], ...all: [program: Daemon, ...readers: Daemon[]]): Omit<Route, 'send'> {
  return {
    promise: 'at least once',
    receive: () => lines.splice(0),
    restart: () => all[0].restart(),
    end: () => Promise.all(all.map((one) => one.kill())),
    processes: () => all,
  };
}

function produce({ kafka }: Site, topic: string, values: readonly string[]): Promise<unknown> {
  return new Kcat(kafka).do('produce', { topic, values, codec: 'none', idempotent: true });
}

async function publish(site: Site, topic: string, values: readonly string[]): Promise<void> {
  const running = run('mosquitto_pub', [...mosquitto(site, topic), '-V', '5', '-l', '-d'], {
    timeout: 60_000,
    killSignal: 'SIGKILL',
  });
  // Ignore write errors: the exit code of mosquitto_pub explains why it stopped reading.
  running.child.stdin?.on('error', () => {}).end(linesOf(values));
  // mosquitto_pub also exits with 0 if a node that is stopping disconnects it before the last PUBACK
  const acknowledged = new Set((await running).stdout.match(/received PUBACK \(Mid: \d+, RC:(0|16)\)/g)).size;
  if (acknowledged < values.length) throw new Error(`${acknowledged} of ${values.length} messages were acknowledged`);
}

function linesOf(values: readonly string[]): string {
  return values.map((value) => `${value}\n`).join('');
}

/** Creates the session in advance, so that messages wait for a program that is still starting. */
function beginSession(site: Site, filter: string): Promise<unknown> {
  return run('mosquitto_sub', [...mosquitto(site, filter), '-c', '-i', site.id, '-E']);
}

function mosquitto({ mqttPort }: Site, topic: string): string[] {
  return ['-h', '127.0.0.1', '-p', `${mqttPort}`, '-q', '1', '-t', topic];
}
