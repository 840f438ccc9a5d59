interface Group {
  readonly title: string;
  /** The benchmark's file, relative to bench/, and its flags. */
  readonly command: readonly string[];
  /** The workloads in the order in which they run, each with the units that are published. */
  readonly workloads: Readonly<Record<string, readonly string[]>>;
}

const [BYTES, MESSAGES, LATENCY] = [['MB/s'], ['messages/s'], ['ms p50', 'ms p99']];
/** On few cores a Java client limits the rate, so the brokers' cost is published too. */
const BYTES_AND_CPU = [...BYTES, 'CPU s/GB'];

/** The published comparisons. */
export const GROUPS: Readonly<Record<string, Group>> = {
  kafka: {
    title: 'Kafka, one node',
    command: ['peers/one-node/one-node.ts'],
    workloads: {
      'kafka-java': BYTES_AND_CPU,
      'kafka-java-large': BYTES,
      'kafka-kcat': BYTES,
      'kafka-latency': LATENCY,
      'kafka-latency-memory': LATENCY,
      'kafka-java-wide': BYTES_AND_CPU,
      'kafka-java-wider': BYTES_AND_CPU,
      'kafka-java-wide-buffer': BYTES,
    },
  },
  cluster: {
    title: 'Kafka, three nodes',
    command: ['peers/three-nodes.ts', '--systems', 'journal,kafka-default,kafka'],
    workloads: { '16k': BYTES, steady: LATENCY },
  },
  mqtt: {
    title: 'MQTT',
    command: ['peers/one-node/one-node.ts', '--without', 'aedes', '--without', 'this node with the largest window'],
    // memory comes first, because a broker keeps some of what earlier workloads allocated
    workloads: {
      'mqtt-crowd': ['MB resident'],
      'mqtt-one': MESSAGES,
      'mqtt-large': MESSAGES,
      'mqtt-fan-out': MESSAGES,
      'mqtt-latency': LATENCY,
    },
  },
  amqp: {
    title: 'AMQP',
    command: ['peers/one-node/one-node.ts'],
    workloads: { 'amqp-one': MESSAGES, 'amqp-large': MESSAGES, 'amqp-each': MESSAGES },
  },
  rocketmq: {
    title: 'RocketMQ',
    command: ['peers/one-node/one-node.ts'],
    workloads: { 'rocketmq-remoting': MESSAGES, 'rocketmq-large': MESSAGES },
  },
};
