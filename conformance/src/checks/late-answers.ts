import { type Check, durable } from '../check.ts';
import { deliverLate } from '../faults-io/late-answers.ts';

export const lateAnswerChecks: readonly Check[] = [
  {
    id: 'SHARD-296',
    level: 'MUST',
    area: 'faults',
    subject: 'engine',
    promise:
      'not lose, change or resurrect data when a request or its response arrives after the engine has abandoned it',
    why: 'A network may delay a packet for minutes, by which time the sender has moved on or died. The late request then runs after the one that replaced it. In Kafka, transactions hung forever when a produce request arrived after its transaction had ended (KIP-890).',
    timeoutMs: 60_000,
    isLong: true,
    claimed: durable,
    run: deliverLate,
  },
];
