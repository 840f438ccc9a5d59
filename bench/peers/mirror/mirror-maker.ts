import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { availableParallelism } from 'node:os';
import { join } from 'node:path';
import { codeBlocksOf, onLoopback } from '../../../test/support/manual-section.ts';
import { kafkaJars } from '../../../test/support/servers/apache-kafka.ts';

/** The heap and the collector that `connect-mirror-maker.sh` chooses. */
const JVM = ['-Xms256M', '-Xmx2G', '-XX:+UseG1GC', '-XX:MaxGCPauseMillis=20', '-XX:InitiatingHeapOccupancyPercent=35'];
/** The manual's recipe prefers exact positions to speed, so the benchmark tunes it. */
const TUNING = [
  `tasks.max = ${availableParallelism()}`,
  'robust.producer.batch.size = 262144',
  'offset.lag.max = 10000',
];

export async function startMirrorMaker(
  folder: string,
  source: number,
  target: number,
): Promise<AsyncDisposable & { readonly pid: number }> {
  const [recipe] = codeBlocksOf('reference/operations/migrating.md', 'From Kafka with MirrorMaker 2');
  const file = join(folder, 'mm2.properties');
  const ports = { 'kafka.example.com:9092': source, 'robust.example.com:9092': target };
  await writeFile(file, [onLoopback(recipe.text, ports), ...TUNING].join('\n'));
  const program = ['-cp', join(kafkaJars('mirror-maker'), '*'), 'org.apache.kafka.connect.mirror.MirrorMaker', file];
  const child = spawn('java', [...JVM, '-XX:-UsePerfData', ...program], { stdio: ['ignore', 'inherit', 'inherit'] });
  const exit = once(child, 'exit');
  return {
    pid: child.pid ?? -1,
    async [Symbol.asyncDispose]() {
      child.kill('SIGKILL');
      await exit;
    },
  };
}
