import type { TestProject } from 'vitest/node';
import { startBroker } from './broker.ts';

declare module 'vitest' {
  interface ProvidedContext {
    /** `amqp://127.0.0.1:PORT` */
    readonly amqp: string;
    /** `http://127.0.0.1:PORT/api` */
    readonly management: string;
  }
}

/** Starts one broker that all test files share. */
export default async function provideBroker(project: TestProject): Promise<() => Promise<void>> {
  const { port, managementPort, stop } = await startBroker();
  project.provide('amqp', `amqp://127.0.0.1:${port}`);
  project.provide('management', `http://127.0.0.1:${managementPort}/api`);
  return stop;
}
