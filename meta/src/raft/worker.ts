/** Entry point of a member's thread. It has its own thread so that a busy main event loop does not delay heartbeats. */
import type { SecureContextOptions } from 'node:tls';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { type Logger, systemClock, systemRandom } from '@robustmq/core';
import type { SerializedError } from '@robustmq/core/internal/runtime';
import { type HostOptions, MemberHost } from './host.ts';
import { MemberDirectory } from './member-directory.ts';
import { type FromMember, packFailure } from './service.ts';
import { HEARTBEAT_MS } from './thread-watch.ts';

export interface WorkerStart extends Omit<HostOptions, 'directory' | 'clock' | 'random' | 'logger'> {
  readonly dir: string;
  readonly alone: string;
}

export type ToThread = { readonly kind: 'stop' } | { readonly kind: 'tls'; readonly tls: SecureContextOptions };

/** Lifecycle messages of the thread. Everything else goes through the port. */
export type ThreadMessage =
  { readonly kind: 'open' } | { readonly kind: 'beat' } | { readonly kind: 'failed'; readonly error: SerializedError };

const { dir, alone, ...start } = workerData as WorkerStart;

function loggerTo(port: MessagePort, more: object = {}): Logger {
  const logAt =
    (level: Extract<FromMember, { readonly kind: 'log' }>['level']) =>
    (fields: object, text: string): void =>
      port.postMessage([{ kind: 'log', level, fields: { ...more, ...fields }, text }] satisfies FromMember[]);
  return {
    debug: logAt('debug'),
    info: logAt('info'),
    warn: logAt('warn'),
    error: logAt('error'),
    child: (fields) => loggerTo(port, { ...more, ...fields }),
  };
}

function sendHeartbeat(): void {
  parentPort?.postMessage({ kind: 'beat' } satisfies ThreadMessage);
  systemClock.timer(HEARTBEAT_MS, sendHeartbeat);
}

try {
  const host = await MemberHost.open({
    ...start,
    directory: new MemberDirectory(dir, alone),
    clock: systemClock,
    random: systemRandom,
    logger: loggerTo(start.port),
  });
  parentPort?.on('message', (message: ToThread) => {
    if (message.kind === 'tls') {
      host.useTls(message.tls);
      return;
    }
    void host.close().finally(() => {
      start.port.close();
      process.exit();
    });
  });
  parentPort?.postMessage({ kind: 'open' } satisfies ThreadMessage);
  sendHeartbeat();
} catch (error) {
  parentPort?.postMessage({ kind: 'failed', error: packFailure(error) } satisfies ThreadMessage);
}
