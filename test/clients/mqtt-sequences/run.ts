/**
 * `npm test -- mqtt-sequences [FOLDER] [--quic]` plays packet sequences against a node and compares byte for byte.
 * Sequences that the node answers differently are listed in `known-differences.ts` with the reason; a listed sequence
 * that passes also fails the run. The default folder is `ROBUSTMQ_MQTT_SEQUENCES`.
 */
import { existsSync } from 'node:fs';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { KNOWN_DIFFERENCES } from '../../../brokers/mqtt/test/sequences/known-differences.ts';
import { BROKER_LIMITS, loadSequences } from '../../../brokers/mqtt/test/sequences/load.ts';
import { play } from '../../../brokers/mqtt/test/sequences/run.ts';
import { install } from '../../../tools/install/install.ts';
import { referencePath } from '../../support/reference-files.ts';
import { ServerProcess } from '../../support/server-process.ts';
import { dialQuic, QUIC_LISTENER, useQuicLibrary } from '../quic/quic-client.ts';

const { values, positionals } = parseArgs({ options: { quic: { type: 'boolean' } }, allowPositionals: true });
const folder = positionals[0] ?? referencePath('ROBUSTMQ_MQTT_SEQUENCES');
const sequences = folder !== undefined && existsSync(folder) ? loadSequences(folder) : [];
if (sequences.length === 0) {
  console.error(`There are no packet sequences in ${folder ?? 'ROBUSTMQ_MQTT_SEQUENCES'}: name a folder of them.`);
  process.exit(1);
}

const data = await mkdtemp(join(tmpdir(), 'robust-mqtt-sequences-'));
const profile = Object.entries(BROKER_LIMITS).map(([name, value]) => `brokers.mqtt.${name}=${value}`);
if (values.quic) {
  install('quic library');
  useQuicLibrary();
  profile.push(`brokers.mqtt.listeners=${JSON.stringify([{ port: 0 }, QUIC_LISTENER])}`);
}
const server = new ServerProcess({ data, sets: [...profile, 'defaults.engine=memory'] });
await server.ready();

let passed = 0;
let failed = 0;
let excepted = 0;
// run sequentially: they share client ids and topics
for (const sequence of sequences) {
  const quic = values.quic ? await dialQuic(server.portOf('brokers.mqtt.listeners.1.port')) : undefined;
  const problem = await play(sequence, server.ports.mqtt, quic?.openStream());
  await quic?.close();
  const exception = KNOWN_DIFFERENCES[sequence.id];
  if (problem === undefined && exception === undefined) passed++;
  else if (problem !== undefined && exception !== undefined) excepted++;
  else {
    failed++;
    console.log(`${sequence.id}: ${problem ?? `passes now: remove it from known-differences.ts (${exception})`}`);
  }
}
await server.stop();
await rm(data, { recursive: true });
if (excepted > 0) console.log(`${excepted} expected differences, listed in known-differences.ts`);
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
