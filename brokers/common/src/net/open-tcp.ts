import type { Socket } from 'node:net';
import type { Duplex } from 'node:stream';
import type { SecureContextOptions, TlsOptions } from 'node:tls';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { ClientLog, type LogLimit } from './client-log.ts';
import { ConnectionLimiter } from './connection-limiter.ts';
import { addressOf, endpointOf, peerOf } from './endpoint.ts';
import { type Greeter, HEALTH_CHECK, loopGreeter } from './greeting.ts';
import { HandshakeScheduler } from './handshake-scheduler.ts';
import type { ListenerSettings } from './listener-settings.ts';
import { HANDSHAKE_TIMEOUT_MS, type ListenersOptions, type OpenListener } from './listener-types.ts';
import { TcpListener } from './tcp-listener.ts';
import { hasTlsThreads, TlsThreads } from './threads/tls-threads.ts';
import { loadTlsFiles, needsCertificate } from './tls-files.ts';

/** Opens one of the configured `listeners` that is not QUIC. */
export async function openTcp(
  settings: ListenerSettings,
  options: ListenersOptions,
  limit: LogLimit,
): Promise<OpenListener> {
  const { setting, clock, logger } = options;
  const { host, port, proxyProtocol = false } = settings;
  const protocol = `${options.protocol}${settings.webSocket ? '-ws' : ''}${settings.tls ? '-tls' : ''}`;
  const files = settings.tls && loadTlsFiles(settings.tls, `${setting}.tls`);
  const tlsOptions = (context: SecureContextOptions): TlsOptions => ({
    ...context,
    ...(settings.tls && needsCertificate(settings.tls)),
    ...(options.alpn !== undefined && { ALPNProtocols: [options.alpn] }),
  });
  const tls = files && tlsOptions(files.context);
  const scheduler = new HandshakeScheduler(clock);
  const greeter: Greeter =
    tls !== undefined && hasTlsThreads() && options.needsSocket !== true
      ? new TlsThreads(tls, proxyProtocol)
      : loopGreeter(tls, proxyProtocol, scheduler);
  // loaded only when needed: Node's HTTP module adds a tenth to a node's startup time
  const webSocket = settings.webSocket
    ? new (await import('./web-socket.ts')).WebSocketHandshake(
        options.subprotocols ?? [],
        options.maxPacketBytes,
        options.acceptsText,
        settings.allowedOrigins,
      )
    : undefined;
  const limiter = new ConnectionLimiter(settings, options, setting);
  const handshaking = new Set<Duplex>();

  /** Runs the configured handshakes in order: PROXY, TLS, WebSocket. */
  async function handshake(socket: Socket, owner: Duplex): Promise<void> {
    let peer = peerOf(socket);
    const local = { localAddress: socket.localAddress ?? host, localPort: socket.localPort ?? 0 };
    const timeout = clock.timer(HANDSHAKE_TIMEOUT_MS, () => scheduler.run(() => owner.destroy()));
    handshaking.add(owner);
    try {
      const { stream, serverName, certificate } = await greeter.greet(socket, owner, (source) => (peer = source));
      if (stream.destroyed) throw new Error('it ended after its handshake');
      const upgraded = await webSocket?.of(stream);
      options.connection(upgraded?.stream ?? stream, {
        ...peer,
        ...(files && { transport: 'tls' }),
        ...(webSocket && { isWebSocket: true, transport: files ? 'wss' : 'ws' }),
        endpoint: endpointOf(local, settings, serverName),
        localHost: local.localAddress,
        listener: `${setting}.port`,
        ...(certificate !== undefined && { certificate }),
        ...(upgraded?.isCrossSite && { isCrossSite: true }),
      });
    } catch (error) {
      socket.destroy();
      owner.destroy();
      if (error === HEALTH_CHECK) return;
      limiter.failed.value++;
      const why = errorMessage(error);
      new ClientLog(limit, logger, peer.host).ended(
        { peer: `${peer.host}:${peer.port}`, listener: setting, why },
        'a connection closed before the protocol started',
      );
    } finally {
      timeout.cancel();
      handshaking.delete(owner);
    }
  }

  const listener = await TcpListener.bind({
    protocol,
    host,
    port,
    setting,
    reusePort: settings.reusePort === true,
    standIn: greeter.standIn,
    connection: (socket, owner) => {
      if (limiter.admit(owner)) return void handshake(socket, owner);
      socket.destroy();
      owner.destroy();
    },
  });
  const unwatch = files?.watch({ clock, logger, changed: (now) => greeter.use(tlsOptions(now)) });
  return {
    protocol,
    host,
    port: listener.port,
    setting: listener.setting,
    ...(settings.advertised !== undefined && { advertised: addressOf(settings.advertised) }),
    ...(settings.tls?.clientAuthorities !== undefined && { knowsClients: true }),
    ...(unwatch && { certificateWarnings: unwatch.certificateWarnings }),
    stop: () => {
      unwatch?.();
      listener.stop();
      greeter.stop?.();
      for (const owner of handshaking) owner.destroy();
    },
  };
}
