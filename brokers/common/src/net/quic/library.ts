/** Loads the optional QUIC library, and describes the parts of it that we use. */
import type { X509Certificate } from 'node:crypto';
import type { EventEmitter } from 'node:events';
import { createRequire } from 'node:module';
import type { Duplex } from 'node:stream';
import { RobustError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';

export const QUIC_PACKAGE = '@currentspace/http3';
/** An exact version, because we use private members. package.json names it too. */
export const QUIC_VERSION = '0.9.0';

export interface QuicLibrary {
  createQuicServer(options: Readonly<Record<string, unknown>>): LibraryServer;
}

/** Emits `session` when a handshake has completed, and `error`. */
export interface LibraryServer extends EventEmitter {
  listen(port: number, address: string): Promise<{ readonly port: number }>;
  close(): Promise<void>;
  readonly _sessions: ReadonlyMap<number, LibrarySession>;
  _onNewSession(event: { readonly connHandle: number }): void;
  /** The handle 0 stands for all connections. */
  _onWriteReady(event: { readonly connHandle: number }): void;
}

/** A QUIC connection. Emits `stream`, `error` and `close`. */
export interface LibrarySession extends EventEmitter {
  readonly remoteAddress: string;
  readonly remotePort: number;
  /** Discards what has not been sent yet. After the `close` event, it may close another client's connection. */
  close(code: number, reason: string): void;
  getPeerCertificateChain(): readonly X509Certificate[];
  readonly connHandle: number;
  readonly _eventLoop: { streamClose(connHandle: number, streamId: number, code: number): void };
  _getOrCreateStream(id: number): LibraryStream;
}

export interface LibraryStream extends Duplex {
  readonly id: number;
  readonly _nativeWriteWindow: { highWaterMark: number };
  /** @returns how many bytes the send buffer has accepted */
  _doSend(data: Buffer, fin: boolean): number;
  _onNativeBlocked(): void;
  _onNativeDrain(): void;
}

/**
 * @param load replaces `require` in tests
 * @throws CONFIG_VALUE, whose hint says what to install
 */
export function loadQuicLibrary(
  setting: string,
  load: (name: string) => unknown = createRequire(import.meta.url),
): QuicLibrary {
  const install = `Run \`npm install ${QUIC_PACKAGE}@${QUIC_VERSION}\` in the folder where RobustMQ is installed. Add --no-save in a clone of the repository, or --global if RobustMQ is installed globally`;
  const refusal = (problem: string, hint: string, cause?: unknown): RobustError =>
    new RobustError('CONFIG_VALUE', `${setting}.quic needs the package ${QUIC_PACKAGE}, ${problem}`, { hint, cause });
  let library: QuicLibrary & { readonly QuicServer?: { readonly prototype: object } };
  try {
    library = load(QUIC_PACKAGE) as typeof library; // checked below
  } catch (cause) {
    const [reason = ''] = errorMessage(cause).split('\n');
    throw refusal(
      reason.includes(`'${QUIC_PACKAGE}'`) ? 'which is not installed' : `which cannot be loaded: ${reason}`,
      install,
    );
  }
  if (!('_onNewSession' in (library.QuicServer?.prototype ?? {}))) throw refusal(`in version ${QUIC_VERSION}`, install);
  return library;
}
