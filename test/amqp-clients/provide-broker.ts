import type { TestProject } from 'vitest/node';
import { startBroker } from './broker.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** `amqp://127.0.0.1:PORT` */
    readonly amqp: string;
  }
}

/** Starts one broker that all test files share. */
export default async function provideBroker(project: TestProject): Promise<() => Promise<void>> {
  const { port, stop } = await startBroker();
  project.provide('amqp', `amqp://127.0.0.1:${port}`);
  return stop;
}
