import type { X509Certificate } from 'node:crypto';
import type { SecureContextOptions } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { bindError, Condition, errorMessage, settlesWithin, sleep } from '@robustmq/core/internal/runtime';
import type { TlsValues } from '@robustmq/core/internal/settings';
import { ClientLog, type LogLimit } from '../client-log.ts';
import { ConnectionLimiter } from '../connection-limiter.ts';
import { DeadlineSweep } from '../deadline-sweep.ts';
import type { ListenerSettings } from '../listener-settings.ts';
import type { ListenersOptions, OpenListener } from '../listener-types.ts';
import { loadTlsFiles, type TlsFiles } from '../tls-files.ts';
import { nameInCertificate } from '../tls-handshake.ts';
import { LAST_PACKETS_MS, QuicClient } from './client.ts';
import { QuicConnection } from './connection.ts';
import type { LibrarySession, QuicLibrary } from './library.ts';
import { type QuicServer, startQuicServer } from './server.ts';
import { UnreadBudget } from './unread-budget.ts';

/** The default of `maxConnections`. It is low, because even an idle connection slows down the library's thread. */
const DEFAULT_MAX_CONNECTIONS = 1000;
const MAX_HANDSHAKES = 1000;
const REOPEN_RETRY_MS = 1000;

type QuicSettings = ListenerSettings & { readonly tls: TlsValues };

/** A UDP port that accepts QUIC connections, and passes each to the broker as a {@link QuicConnection}. */
export class QuicListener {
  readonly #library: QuicLibrary;
  readonly #settings: QuicSettings;
  readonly #options: ListenersOptions;
  readonly #logLimit: LogLimit;
  readonly #limiter: ConnectionLimiter;
  readonly #budget: UnreadBudget;
  readonly #sweep: DeadlineSweep;
  readonly #clients = new Map<LibrarySession, QuicClient>();
  readonly #handshaking = new Set<QuicClient>();
  readonly #clientLeft = new Condition();
  readonly #files: TlsFiles;
  #tls: SecureContextOptions;
  #port: number;
  #server: QuicServer | undefined;
  #isAccepting = false;
  #isStopped = false;
  /** Reopening and closing run one after the other. */
  #lastChange: Promise<void> = Promise.resolve();

  private constructor(library: QuicLibrary, settings: QuicSettings, options: ListenersOptions, logLimit: LogLimit) {
    const { setting, metrics, clock, maxPacketBytes = 0 } = options;
    this.#library = library;
    this.#settings = { maxConnections: DEFAULT_MAX_CONNECTIONS, ...settings };
    this.#options = options;
    this.#logLimit = logLimit;
    this.#files = loadTlsFiles(settings.tls, `${setting}.tls`);
    this.#tls = this.#files.context;
    this.#port = settings.port;
    this.#limiter = new ConnectionLimiter(this.#settings, options, setting);
    this.#budget = new UnreadBudget(maxPacketBytes);
    this.#sweep = new DeadlineSweep(clock);
    metrics.gauge(
      'robust_listener_unread_bytes',
      'Bytes received over QUIC and not yet processed, by listener',
      () => this.#budget.total,
      { listener: setting },
    );
  }

  /** @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID */
  static async open(
    library: QuicLibrary,
    settings: QuicSettings,
    options: ListenersOptions,
    logLimit: LogLimit,
  ): Promise<OpenListener> {
    const { setting, clock, logger } = options;
    const listener = new QuicListener(library, settings, options, logLimit);
    await listener.#start();
    const changed = (tls: SecureContextOptions): void => listener.#renew(tls);
    const unwatch = listener.#files.watch({ clock, logger, changed });
    const stop = (): void => {
      unwatch();
      listener.#isStopped = true;
    };
    return {
      protocol: `${options.protocol}-quic`,
      host: settings.host,
      port: listener.#port,
      setting: `${setting}.port`,
      ...(settings.tls.clientAuthorities !== undefined && { knowsClients: true }),
      certificateWarnings: unwatch.certificateWarnings,
      stop,
      close: () => {
        stop();
        return listener.#close();
      },
    };
  }

  async #start(): Promise<void> {
    const { setting, clock, logger, quicAlpn = '' } = this.#options;
    const { host, maxConnections = DEFAULT_MAX_CONNECTIONS } = this.#settings;
    this.#isAccepting = true;
    this.#server = await startQuicServer(this.#library, {
      host,
      port: this.#port,
      clock,
      alpn: quicAlpn,
      tls: this.#tls,
      maxSessions: maxConnections + MAX_HANDSHAKES,
      begun: (session) => this.#onHandshakeBegun(session),
      established: (session) => this.#onEstablished(session),
      stalled: (session) =>
        this.#clients.get(session)?.close('the client accepts no data, and the send buffer is full'),
      failed: (err) => new ClientLog(this.#logLimit, logger, host).warn({ err, setting }, 'QUIC reported an error'),
    }).catch((cause: Error) => {
      throw bindError({ host, port: this.#port, setting }, cause);
    });
    this.#port = this.#server.port;
  }

  #onHandshakeBegun(session: LibrarySession): void {
    const client = new QuicClient(session, this.#options.clock, this.#sweep);
    this.#clients.set(session, client);
    session.once('close', () => {
      this.#clients.delete(session);
      this.#clientLeft.notifyAll();
      if (this.#handshaking.delete(client)) this.#onHandshakeFailed(session, client.closeReason);
    });
    if (this.#isStopped || !this.#isAccepting) client.close('the listener is closing');
    else if (this.#handshaking.size >= MAX_HANDSHAKES) {
      this.#limiter.refused.value++;
      client.close('too many handshakes');
    } else if (this.#limiter.admit(session)) this.#handshaking.add(client);
    else client.close('too many connections');
  }

  #onHandshakeFailed({ remoteAddress, remotePort }: LibrarySession, reason: string | undefined): void {
    const { logger, setting } = this.#options;
    const why = reason ?? 'the QUIC handshake failed: check the certificates and the ALPN protocol name';
    this.#limiter.failed.value++;
    new ClientLog(this.#logLimit, logger, remoteAddress).ended(
      { peer: `${remoteAddress}:${remotePort}`, listener: setting, why },
      'a connection closed before the protocol started',
    );
  }

  #onEstablished(session: LibrarySession): void {
    const client = this.#clients.get(session);
    if (client === undefined || client.closeReason !== undefined) return;
    try {
      if (this.#isStopped) throw new Error('the listener is closing');
      const certificate = this.#tls.ca && certifiedName(session.getPeerCertificateChain(), this.#options.clock.wall());
      const connection = new QuicConnection(this.#budget);
      this.#handshaking.delete(client);
      client.serve(connection);
      this.#options.connection(connection, {
        host: session.remoteAddress,
        port: session.remotePort,
        transport: 'quic',
        endpoint: { host: this.#settings.host, port: this.#port },
        listener: `${this.#options.setting}.port`,
        ...(certificate !== undefined && { certificate }),
      });
    } catch (error) {
      client.close(errorMessage(error));
    }
  }

  /** The library cannot replace the certificates of a running server, so all clients have to reconnect. */
  #renew(tls: SecureContextOptions): void {
    const { clock, logger, setting } = this.#options;
    this.#lastChange = this.#lastChange.then(async () => {
      if (isDeepStrictEqual(tls, this.#tls)) return;
      await this.#shutDown('the listener is reopening with new certificates');
      this.#tls = tls;
      while (!this.#isStopped && this.#server === undefined)
        await this.#start().catch(async (err: unknown) => {
          new ClientLog(this.#logLimit, logger, '').error({ err, setting }, 'cannot reopen the QUIC port, retrying');
          await sleep({ clock }, REOPEN_RETRY_MS);
        });
    });
  }

  #close(): Promise<void> {
    this.#lastChange = this.#lastChange.then(async () => {
      await this.#allClosed();
      await this.#shutDown('the node is stopping');
    });
    return this.#lastChange;
  }

  async #shutDown(reason: string): Promise<void> {
    this.#isAccepting = false;
    for (const client of this.#clients.values()) client.close(reason);
    await this.#allClosed();
    // the library emits nothing once it is closed
    for (const session of this.#clients.keys()) session.emit('close');
    const server = this.#server;
    this.#server = undefined;
    await server?.close();
  }

  /** Waits briefly, so that the last packets reach the clients. */
  async #allClosed(): Promise<void> {
    await settlesWithin(
      this.#options.clock,
      2 * LAST_PACKETS_MS,
      this.#clientLeft.until(() => this.#clients.size === 0),
    );
  }
}

/** Checks the expiry again, because a client that resumes a TLS session is not verified again. */
function certifiedName([leaf]: readonly X509Certificate[], now: number): string | undefined {
  if (leaf === undefined) throw new Error('it presented no certificate');
  if (Date.parse(leaf.validTo) < now) throw new Error('its certificate has expired');
  return nameInCertificate(leaf.toLegacyObject());
}
