import type { Socket } from 'node:net';

export interface Address {
  readonly host: string;
  readonly port: number;
}

/** Whether a listener on this host accepts connections on every address of the machine. */
export function isWildcardHost(host: string): boolean {
  return host === '0.0.0.0' || host === '::';
}

/**
 * The address to advertise to this socket's client: the configured one, else the server name it used, else the address
 * it connected to.
 */
export function endpointOf(
  socket: Pick<Socket, 'localAddress' | 'localPort'>,
  listener: { readonly host: string; readonly advertised?: string | undefined },
  serverName?: string,
): Address {
  const { host, advertised } = listener;
  if (advertised !== undefined) return addressOf(advertised);
  const port = socket.localPort ?? 0;
  // the certificate is for this name, not for an address
  if (serverName !== undefined) return { host: serverName, port };
  const local = socket.localAddress ?? host;
  return { host: isWildcardHost(host) ? local.replace(/^::ffff:/, '') : host, port };
}

/** Parses `host:port` from the settings. */
export function addressOf(advertised: string): Address {
  const colon = advertised.lastIndexOf(':');
  return { host: advertised.slice(0, colon).replace(/^\[|\]$/g, ''), port: Number(advertised.slice(colon + 1)) };
}

export function peerOf(socket: Socket): Address {
  return { host: socket.remoteAddress ?? '', port: socket.remotePort ?? 0 };
}
