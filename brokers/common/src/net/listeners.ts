import type { Socket } from 'node:net';
import { RobustError } from '@robustmq/core';
import { LogLimit } from './client-log.ts';
import { addressOf, endpointOf, peerOf } from './endpoint.ts';
import type { ListenerSettings } from './listener-settings.ts';
import type { ListenersOptions, OpenListener } from './listener-types.ts';
import { openTcp } from './open-tcp.ts';
import { loadQuicLibrary } from './quic/library.ts';
import { checkQuicSettings } from './quic/settings.ts';
import { TcpListener } from './tcp-listener.ts';
import { readTlsFiles } from './tls-files.ts';

/** Opens the configured `listeners`, or else one on `host` and `port`. @throws PORT_IN_USE, BIND_FAILED, TLS_INVALID */
export async function openListeners(options: ListenersOptions): Promise<readonly OpenListener[]> {
  const { settings, setting, protocol } = options;
  const { host, port } = settings;
  if (settings.listeners === undefined) {
    const connection = (socket: Socket): void =>
      options.connection(socket, {
        ...peerOf(socket),
        endpoint: endpointOf(socket, settings),
        localHost: socket.localAddress ?? host,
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
