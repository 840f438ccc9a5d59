import type { Socket } from 'node:net';
import { RobustError } from '@robustmq/core';
import { errorMessage } from '@robustmq/core/internal/runtime';
import { ClientLog, LogLimit } from './client-log.ts';
import { ConnectionLimiter } from './connection-limiter.ts';
import { addressOf, endpointOf, peerOf } from './endpoint.ts';
import { HandshakeScheduler } from './handshake-scheduler.ts';
import type { ListenerSettings } from './listener-settings.ts';
import { HANDSHAKE_TIMEOUT_MS, type ListenersOptions, type OpenListener } from './listener-types.ts';
import { readProxyHeader } from './proxy-header.ts';
import { loadQuicLibrary } from './quic/library.ts';
import { checkQuicSettings } from './quic/settings.ts';
import { TcpListener } from './tcp-listener.ts';
import { loadTlsFiles, needsCertificate, readTlsFiles } from './tls-files.ts';
import { certifiedName, TlsHandshake } from './tls-handshake.ts';

// a shared instance, because thousands of connections may end at once
const CLOSED_WITHOUT_DATA = new Error('it closed without sending any data');

/** Opens the configured `listeners`, or else one on `host` and `port`. @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID */
export async function openListeners(options: ListenersOptions): Promise<readonly OpenListener[]> {
  const { settings, setting, protocol } = options;
  const { host, port } = settings;
  if (settings.listeners === undefined) {
    const connection = (socket: Socket): void =>
      options.connection(socket, {
        ...peerOf(socket),
        endpoint: endpointOf(socket, settings),
        listener: `${setting}.port`,
      });
    const open = await TcpListener.bind({ protocol, host, port, setting, connection });
    return [
      settings.advertised === undefined ? open : Object.assign(open, { advertised: addressOf(settings.advertised) }),
    ];
  }
  const log = new LogLimit(options.clock);
  const open: OpenListener[] = [];
  try {
    for (const [index, one] of settings.listeners.entries())
      open.push(
        await (one.quic ? openQuic : openTcp)(one, { ...options, setting: `${setting}.listeners.${index}` }, log),
      );
  } catch (error) {
    for (const listener of open) listener.stop();
    for (const listener of open) await listener.close?.();
    throw error;
  }
  return open;
}

/**
 * Validates the listeners without binding their ports.
 * @param protocol as for `listenersSchema`
 * @throws TLS_INVALID, CONFIG_VALUE
 */
export function checkListeners(
  listeners: readonly ListenerSettings[] = [],
  setting = 'listeners',
  protocol: { readonly advertised?: true; readonly quic?: true } = {},
): void {
  for (const [index, listener] of listeners.entries()) {
    const { tls, port, reusePort, quic } = listener;
    if (quic) {
      checkQuicSettings(listener, `${setting}.${index}`, protocol.quic === true);
      loadQuicLibrary(`${setting}.${index}`);
    }
    if (tls) readTlsFiles(tls, `${setting}.${index}.tls`);
    if (reusePort !== true) continue;
    const refuse = (reason: string, hint: string): never => {
      throw new RobustError('CONFIG_VALUE', `${setting}.${index}.reusePort cannot be used: ${reason}`, { hint });
    };
    if (protocol.advertised)
      refuse('clients of this protocol have to reach one particular node', 'Give each node its own port');
    if (port === 0) refuse('port 0 picks any free port', 'Set the port that the nodes share');
  }
}

async function openQuic(settings: ListenerSettings, options: ListenersOptions, limit: LogLimit): Promise<OpenListener> {
  const { setting, quicAlpn } = options;
  const tls = checkQuicSettings(settings, setting, quicAlpn !== undefined);
  const library = loadQuicLibrary(setting);
  const { QuicListener } = await import('./quic/listener.ts');
  return QuicListener.open(library, { ...settings, tls }, options, limit);
}

async function openTcp(settings: ListenerSettings, options: ListenersOptions, limit: LogLimit): Promise<OpenListener> {
  const { setting, clock, logger } = options;
  const { host, port } = settings;
  const protocol = `${options.protocol}${settings.webSocket ? '-ws' : ''}${settings.tls ? '-tls' : ''}`;
  const files = settings.tls && loadTlsFiles(settings.tls, `${setting}.tls`);
  const tls =
    settings.tls &&
    new TlsHandshake({
      ...files?.context,
      ...needsCertificate(settings.tls),
      ...(options.alpn !== undefined && { ALPNProtocols: [options.alpn] }),
    });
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
  const handshaking = new Set<Socket>();
  const scheduler = new HandshakeScheduler(clock);

  /** Runs the configured handshakes in order: PROXY, TLS, WebSocket. */
  async function handshake(socket: Socket): Promise<void> {
    let peer = peerOf(socket);
    // a socket error also fails pending writes and the handshake, which reports it
    socket.on('error', () => {});
    const timeout = clock.timer(HANDSHAKE_TIMEOUT_MS, () => scheduler.run(() => socket.destroy()));
    handshaking.add(socket);
    let isBalancer = false;
    try {
      if (settings.proxyProtocol) {
        const source = await readProxyHeader(socket);
        isBalancer = source === undefined;
        peer = source ?? peer;
      }
      if (tls !== undefined || isBalancer) await waitForFirstData(socket, scheduler);
      const secured = (await tls?.of(socket)) ?? socket;
      const upgraded = await webSocket?.of(secured);
      const certificate = certifiedName(secured);
      const endpoint = endpointOf(secured, settings);
      options.connection(upgraded?.stream ?? secured, {
        ...peer,
        ...(tls && { transport: 'tls' }),
        ...(webSocket && { isWebSocket: true, transport: tls ? 'wss' : 'ws' }),
        endpoint,
        listener: `${setting}.port`,
        ...(certificate !== undefined && { certificate }),
        ...(upgraded?.isCrossSite && { isCrossSite: true }),
      });
    } catch (error) {
      socket.destroy();
      // a load balancer's health check, which is not a failure
      if (isBalancer && error === CLOSED_WITHOUT_DATA) return;
      limiter.failed.value++;
      const why = errorMessage(error);
      new ClientLog(limit, logger, peer.host).ended(
        { peer: `${peer.host}:${peer.port}`, listener: setting, why },
        'a connection closed before the protocol started',
      );
    } finally {
      timeout.cancel();
      handshaking.delete(socket);
    }
  }

  const listener = await TcpListener.bind({
    protocol,
    host,
    port,
    setting,
    reusePort: settings.reusePort === true,
    connection: (socket) => {
      if (limiter.admit(socket)) void handshake(socket);
      else socket.destroy();
    },
  });
  const unwatch = files?.watch({ clock, logger, changed: (now) => tls?.use(now) });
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
      for (const socket of handshaking) socket.destroy();
    },
  };
}

/**
 * Resolves when the client has sent data and the scheduler admits it. Silent clients cost only a socket, and a burst of
 * new clients does not delay established ones.
 */
async function waitForFirstData(socket: Socket, scheduler: HandshakeScheduler): Promise<void> {
  socket.allowHalfOpen = true; // otherwise Node closes all departing clients itself, ten thousand in one tick
  await new Promise<void>((resolve, reject) => {
    socket.once('close', () => reject(CLOSED_WITHOUT_DATA));
    socket.once('readable', () => scheduler.run(socket.readableLength > 0 ? resolve : () => socket.destroy()));
  });
  if (socket.destroyed) throw CLOSED_WITHOUT_DATA;
  socket.allowHalfOpen = false;
}
