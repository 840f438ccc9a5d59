import { chmod, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { kafkaJars } from '../../support/servers/apache-kafka.ts';

const TOOLS = {
  'kafka-topics.sh': 'org.apache.kafka.tools.TopicCommand',
  'kafka-acls.sh': 'org.apache.kafka.tools.AclCommand',
  // This script takes the main class as its first argument.
  'kafka-run-class.sh': '',
} as const;

/** Creates the `bin` scripts and `libs` folder of an Apache Kafka release, as far as librdkafka's tests use them. */
export async function makeCommandLine(directory: string): Promise<string> {
  const bin = join(directory, 'bin');
  await mkdir(bin, { recursive: true });
  await symlink(kafkaJars(), join(directory, 'libs'));
  for (const [name, main] of Object.entries(TOOLS)) {
    const script = join(bin, name);
    await writeFile(
      script,
      `#!/bin/sh\nexec java -Xmx256m -XX:TieredStopAtLevel=1 -cp '${kafkaJars()}/*':"$CLASSPATH" ${main} "$@"\n`,
    );
    await chmod(script, 0o755);
  }
  return directory;
}
