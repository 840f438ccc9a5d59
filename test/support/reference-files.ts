/** Files of other projects that some tests compare with. Without them, those tests skip. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

const SHARED = join(import.meta.dirname, '../../../shared');

const REFERENCES = {
  ROBUSTMQ_KAFKA_SCHEMAS: {
    path: join(SHARED, 'kafka-messages'),
    what: "Apache Kafka's message definitions (clients/src/main/resources/common/message)",
  },
  ROBUSTMQ_MQTT_SEQUENCES: {
    path: join(SHARED, 'mqtt-sequences'),
    what: "mosquitto's packet sequences (test/broker/data)",
  },
  ROBUSTMQ_AMQP_SPEC: {
    path: '/usr/share/amqp/specs/0-9-1-rabbit/amqp0-9-1.stripped.extended.xml',
    what: "the specification of AMQP 0-9-1 (Debian's amqp-specs)",
  },
} as const;

type Variable = keyof typeof REFERENCES;

/** A path in the variable is returned unchecked, so that a wrong one fails the tests instead of skipping them. */
export function referencePath(variable: Variable): string | undefined {
  const { path } = REFERENCES[variable];
  return process.env[variable] || (existsSync(path) ? path : undefined);
}

/** A line for each reference that is missing. */
export function missingReferences(): string[] {
  return (Object.keys(REFERENCES) as Variable[]) // Object.keys loses the type of the keys
    .filter((variable) => referencePath(variable) === undefined)
    .map((variable) => `Not compared with ${REFERENCES[variable].what}: set ${variable} to the path.`);
}
