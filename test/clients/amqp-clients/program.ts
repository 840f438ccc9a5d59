import { join } from 'node:path';
import { afterAll, beforeAll, expect, inject, test } from 'vitest';
import { type Program, startProgram } from '../kafka-clients/program.ts';

/** The directory where `tools/install/amqp-clients.sh` installs the client programs and their dependencies. */
export const BUILD_DIR: string = join(import.meta.dirname, '../../../.cache/amqp-clients');

/** The test's title, the program step that it runs, and the expected answer. */
type Step = readonly [what: string, step: string, answer: unknown];

/**
 * Defines a test for each step of a program that uses an AMQP client library as the library's manual describes. The
 * program is driven like those for Kafka's clients (../kafka-clients/program.ts).
 */
export function testSteps(client: string, command: readonly string[], steps: readonly Step[]): void {
  let program: Program;
  beforeAll(() => {
    program = startProgram(command, client, inject('amqp'));
  });
  afterAll(() => program.end());
  test.each(steps)(`${client}: %s`, async (_, step, answer) => expect(await program.do(step)).toEqual(answer));
}
