/** The thread of a member: a busy event loop of the node delays no heartbeat. */
import type { SecureContextOptions } from 'node:tls';
import { type MessagePort, parentPort, workerData } from 'node:worker_threads';
import { type Logger, systemClock, systemRandom, type TravellingError } from '@robustmq/core';
import { type HostOptions, MemberHost } from './host.ts';
import { MemberDirectory } from './member-directory.ts';
import { type FromMember, packFailure } from './service.ts';
import { BEAT_MS } from './thread-watch.ts';

export interface WorkerStart
  extends Pick<HostOptions, 'listen' | 'address' | 'tls' | 'seeds' | 'restoreCheck' | 'session' | 'port'> {
  readonly dir: string;
  readonly alone: string;
}

export type ToThread = { readonly kind: 'stop' } | { readonly kind: 'tls'; readonly tls: SecureContextOptions };

/** What the thread says of itself; the rest goes through the port. */
export type ThreadMessage =
  | { readonly kind: 'open' }
  | { readonly kind: 'beat' }
  | { readonly kind: 'failed'; readonly error: TravellingError };

const { dir, alone, ...start } = workerData as WorkerStart;

function loggerTo(port: MessagePort, more: object = {}): Logger {
  const say =
    (level: Extract<FromMember, { readonly kind: 'log' }>['level']) =>
    (fields: object, text: string): void =>
      port.postMessage({ kind: 'log', level, fields: { ...more, ...fields }, text } satisfies FromMember);
  return {
    ...{ debug: say('debug'), info: say('info'), warn: say('warn'), error: say('error') },
    child: (fields) => loggerTo(port, { ...more, ...fields }),
  };
}

function beat(): void {
  parentPort?.postMessage({ kind: 'beat' } satisfies ThreadMessage);
  systemClock.timer(BEAT_MS, beat);
}

try {
  const host = await MemberHost.open({
    ...start,
    directory: new MemberDirectory(dir, alone),
    ...{ clock: systemClock, random: systemRandom, logger: loggerTo(start.port) },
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
  beat();
} catch (error) {
  parentPort?.postMessage({ kind: 'failed', error: packFailure(error) } satisfies ThreadMessage);
}
