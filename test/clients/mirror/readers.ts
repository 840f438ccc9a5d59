/** What librdkafka and kafkajs see at a broker. */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import kafkajs from 'kafkajs';

export type Isolation = 'committed' | 'uncommitted';

/** A line for each record, ordered by partition and offset: `PARTITION OFFSET TIMESTAMP HEADERS KEY VALUE`. */
export async function recordsOf(port: number, topic: string, isolation: Isolation = 'committed'): Promise<string[]> {
  const settings = [`isolation.level=read_${isolation}`, 'fetch.wait.max.ms=10', 'check.crcs=true'];
  const flags = ['-b', `127.0.0.1:${port}`, '-Ceq', '-o', 'beginning', '-t', topic, '-f', '%p %o %T %h %k %s\n'];
  const limits = { timeout: 60_000, killSignal: 'SIGKILL', maxBuffer: 2 ** 28 } as const;
  const { stdout } = await promisify(execFile)('kcat', [...flags, ...settings.flatMap((one) => ['-X', one])], limits);
  const lines = stdout.split('\n').slice(0, -1);
  return lines.sort((a, b) => Number.parseInt(a, 10) - Number.parseInt(b, 10));
}

/** Sorted lines of `TOPIC PARTITION OFFSET METADATA`. */
export async function positionsOf(port: number, groupId: string): Promise<string[]> {
  const admin = new kafkajs.Kafka({ brokers: [`127.0.0.1:${port}`], logLevel: kafkajs.logLevel.NOTHING }).admin();
  try {
    await admin.connect();
    const lines = (await admin.fetchOffsets({ groupId })).flatMap(({ topic, partitions }) =>
      partitions.map(({ partition, offset, metadata }) => `${topic} ${partition} ${offset} ${metadata}`),
    );
    return lines.sort();
  } finally {
    await admin.disconnect();
  }
}
