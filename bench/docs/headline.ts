/** The README's table of figures. It has no numbers of its own, so it cannot differ from the benchmarks page. */
import type { Results } from '../peers/figures/results.ts';
import { isRate, spreadOf, valuesOf } from '../support/comparison.ts';

interface Row {
  readonly label: string;
  readonly unit: string;
  readonly ours: string;
  readonly theirs: string;
  readonly peer: string;
  /** Kafka with `flush.messages=1`; empty for other brokers. */
  readonly synced: string;
}

export function headlineTable(results: Results): string {
  const saved = (label: string, workload: string, unit: string): Row => {
    const { sides } = results[workload];
    const [ours, theirs, synced = ''] = sides.map(
      (side) => `${spreadOf(valuesOf(side, unit)).split(' ')[0]}${side.isLevel ? '' : '†'}`,
    );
    return { label, unit, ours, theirs, synced, peer: sides[1].name };
  };
  const rows = [
    saved("Kafka's Java producer, 12 partitions", 'kafka-java', 'MB/s'),
    saved("Kafka's Java producer, 1,000 partitions", 'kafka-java-wide', 'MB/s'),
    saved('Kafka read by kcat', 'kafka-kcat', 'MB/s'),
    saved('Kafka produce latency, 1,000 records/s', 'kafka-latency', 'ms p50'),
    saved('Three nodes, batches of 16 KB', '16k', 'MB/s'),
    saved('Three nodes, latency at 10 MB/s', 'steady', 'ms p50'),
    saved('MQTT QoS 1, one to one', 'mqtt-one', 'messages/s'),
    saved('MQTT QoS 1 latency, 1,000 messages/s', 'mqtt-latency', 'ms p50'),
    saved('Memory with 10,000 MQTT clients', 'mqtt-crowd', 'MB resident'),
    saved('AMQP, one durable queue with confirms', 'amqp-one', 'messages/s'),
    saved('RocketMQ, sent and consumed', 'rocketmq-remoting', 'messages/s'),
  ];
  const head = ['Workload', 'Unit', 'RobustMQ', 'Other', 'Other broker', 'Kafka, synced'];
  const table = [head, head.map(() => '---'), ...rows.map(cellsOf)]
    .map((cells) => `| ${cells.join(' | ')} |\n`)
    .join('');
  return table.includes('†') ? `${table}\n† was still changing when the warm-up ended.\n` : table;
}

function cellsOf({ label, unit, ours, theirs, peer, synced }: Row): string[] {
  const [our, their] = [ours, theirs].map((figure) => Number.parseFloat(figure.replaceAll(',', '')));
  const lead = isRate(unit) ? our - their : their - our;
  return [label, unit, lead > 0 ? `**${ours}**` : ours, lead < 0 ? `**${theirs}**` : theirs, peer, synced];
}
