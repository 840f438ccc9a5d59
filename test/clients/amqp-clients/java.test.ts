import { join } from 'node:path';
import { SMALL_JVM } from '../kafka-clients/program.ts';
import { BUILD_DIR, testSteps } from './program.ts';

const CLASS_PATH = `${join(BUILD_DIR, 'java/classes')}:${join(BUILD_DIR, 'java/lib/*')}`;

testSteps(
  'Spring AMQP',
  ['java', ...SMALL_JVM, '-cp', CLASS_PATH, 'Spring'],
  [
    ['declarations, confirms and returns', 'confirms', '[true, routed, true, NO_ROUTE, order.new]'],
    ['a listener that throws gets its message again, or rejects it', 'listeners', '[hard again, poison rejected 1]'],
    ['a request and its reply', 'reply', 'answered by amq.rabbitmq.reply-to'],
    ['a listener in a transaction', 'transaction', 'committed'],
  ],
);
