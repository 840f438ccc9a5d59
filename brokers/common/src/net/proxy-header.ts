import { isIP, type Socket } from 'node:net';
import { canonicalHost } from '../access/canonical-host.ts';
import type { Address } from './endpoint.ts';

/** The signature with which a version 2 PROXY header begins. */
const SIGNATURE = Buffer.from('\r\n\r\n\0\r\nQUIT\n', 'latin1');
const FIXED_BYTES = 16;
/** Version 1, the only one that nginx sends, is a line of text. */
const TEXT_START = 'PROXY ';
const MAX_LINE_BYTES = 107;
/** The length field allows 64 KiB, but load balancers send only addresses and a few TLVs. */
const MAX_BYTES = 4096;

/**
 * Reads the PROXY header in which a load balancer passes on the client's address. The bytes after it stay in the
 * socket.
 * @returns undefined for the balancer's own connections, such as health checks
 * @throws if the connection begins with anything else, or ends
 */
export async function readProxyHeader(socket: Socket): Promise<Address | undefined> {
  const start = await take(socket, TEXT_START.length);
  if (start.toString('latin1') === TEXT_START) return sourceInLine(await restOfLine(socket));
  const fixed = start.equals(SIGNATURE.subarray(0, start.length))
    ? Buffer.concat([start, await take(socket, FIXED_BYTES - start.length)])
    : start;
  if (!fixed.subarray(0, SIGNATURE.length).equals(SIGNATURE)) throw new Error('it does not begin with a PROXY header');
  const [version, family] = [fixed[12] ?? 0, fixed[13] ?? 0];
  if (version >> 4 !== 2) throw new Error(`unsupported PROXY protocol version ${version >> 4}; expected 2`);
  const length = fixed.readUInt16BE(14);
  if (length > MAX_BYTES) throw new Error(`the PROXY header has ${length} bytes; the limit is ${MAX_BYTES}`);
  const rest = length === 0 ? Buffer.alloc(0) : await take(socket, length);
  const isLocal = (version & 0x0f) === 0;
  return isLocal ? undefined : sourceOf(family, rest);
}

/** Reads byte by byte, because the bytes after the line belong to the client's protocol. */
async function restOfLine(socket: Socket): Promise<string> {
  let line = '';
  while (!line.endsWith('\r\n')) {
    if (TEXT_START.length + line.length === MAX_LINE_BYTES)
      throw new Error(`a PROXY line of more than ${MAX_LINE_BYTES} bytes`);
    line += (await take(socket, 1)).toString('latin1');
  }
  return line.slice(0, -2);
}

/**
 * Parses a version 1 line: `TCP4 source destination sourcePort destinationPort`, the same with `TCP6`, or `UNKNOWN`
 * followed by any text.
 */
function sourceInLine(line: string): Address | undefined {
  if (line.startsWith('UNKNOWN')) return undefined;
  const [, family, host = '', port] = /^TCP([46]) ([\da-fA-F.:]+) \S+ (\d{1,5}) \d{1,5}$/.exec(line) ?? [];
  if (isIP(host) !== Number(family) || Number(port) > 65_535) throw new Error('a PROXY line without a valid source');
  return { host: canonicalHost(host), port: Number(port) };
}

/**
 * Parses the body of a version 2 header: source address, destination address, source port, destination port, then TLVs,
 * which are ignored.
 */
function sourceOf(family: number, rest: Buffer): Address | undefined {
  const bytes = family >> 4 === 1 ? 4 : family >> 4 === 2 ? 16 : undefined;
  if (bytes === undefined) return undefined;
  if (rest.length < 2 * bytes + 4) throw new Error('a PROXY header that is too short for its addresses');
  return {
    host:
      bytes === 4
        ? rest.subarray(0, 4).join('.')
        : canonicalHost(Array.from({ length: 8 }, (_, i) => rest.readUInt16BE(2 * i).toString(16)).join(':')),
    port: rest.readUInt16BE(2 * bytes),
  };
}

function take(socket: Socket, bytes: number): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    const tryRead = (): void => {
      // null until that many bytes are available; fewer are returned at the end of the stream
      const read = socket.read(bytes) as Buffer | null;
      if (read === null) return;
      done();
      if (read.length === bytes) resolve(read);
      else reject(new Error('it ended within a PROXY header'));
    };
    const ended = (): void => {
      done();
      reject(new Error('it ended before its PROXY header'));
    };
    const done = (): void => {
      socket.off('readable', tryRead).off('end', ended).off('close', ended);
    };
    socket.on('readable', tryRead).on('end', ended).on('close', ended);
    tryRead();
  });
}
