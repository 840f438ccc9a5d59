/**
 * `node cold-reader.ts PORT TOPIC END...`: reads all partitions from start to end repeatedly until standard
 * input is closed, then prints the rate in MB/s. It runs in its own process so that it does not delay the producer
 * whose sends are timed.
 */
import { KafkaWire } from '../../../test/support/kafka-wire.ts';
import { FETCH_BYTES } from './read.ts';
import { VALUE_BYTES } from './values.ts';

const [port, topic = '', ...ends] = process.argv.slice(2);
let isDone = false;
process.stdin.on('end', () => {
  isDone = true;
});
let bytes = 0;
let from = performance.now();
// any input restarts the measurement
process.stdin.on('data', () => {
  [bytes, from] = [0, performance.now()];
});
await Promise.all(
  ends.map(async (end, partition) => {
    const wire = await KafkaWire.open(Number(port));
    for (let at = 0; !isDone;) {
      const { error, records } = await wire.fetch(topic, partition, at, FETCH_BYTES);
      if (error !== 0) throw new Error(`fetch of ${topic}/${partition} at ${at}: error ${error}`);
      bytes += records.length;
      at += Math.max(1, Math.floor(records.length / VALUE_BYTES));
      if (at >= Number(end)) at = 0;
    }
    wire.close();
  }),
);
console.log(bytes / 1e3 / (performance.now() - from));
process.exit();
