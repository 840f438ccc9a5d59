import { createServer } from 'node:http';
import { Duplex, type Writable } from 'node:stream';

const JSON_ERROR = ['application/json', '{"error":"injected by the conformance suite"}'] as const;
/** A client that ignores the status may parse any of these as an empty result. */
const BODIES: Readonly<Record<number, readonly [type: string, text: string]>> = {
  429: ['text/plain', ''],
  503: ['application/xml', '<Error><Code>SlowDown</Code><Message>injected by the conformance suite</Message></Error>'],
};

export function isHttpRequest(start: Buffer): boolean {
  return /^[A-Z]+ \S+ HTTP\/1\.[01]\r\n/.test(start.toString('latin1', 0, 16_384));
}

/**
 * Answers a request with an error once all of it has arrived, and then ends the connection.
 * @returns a function that takes the request's bytes
 */
export function answerWithError(client: Writable, status: number): (bytes: Buffer) => void {
  const [type, text] = BODIES[status] ?? JSON_ERROR;
  const connection = new Duplex({
    read: () => {},
    write: (bytes, _, done) => void client.write(bytes, () => done()),
    final: (done) => void client.end(() => done()),
  });
  client.once('close', () => connection.destroy());
  createServer((request, response) => {
    const headers = { 'content-type': type, 'content-length': text.length, connection: 'close' };
    request.resume().once('end', () => response.writeHead(status, headers).end(text));
  }).emit('connection', connection);
  return (bytes) => void connection.push(bytes);
}

/**
 * @returns how much of a reply to deliver so that its body is incomplete, or `undefined` if no body has arrived or the
 * client could not know its length
 */
export function truncatedLength(reply: Buffer): number | undefined {
  const body = reply.indexOf('\r\n\r\n') + 4;
  const hasLength = /^(content-length:|transfer-encoding: *chunked)/im.test(reply.toString('latin1', 0, body));
  if (!hasLength || body === reply.length) return undefined;
  const middle = Math.floor((body + reply.length) / 2);
  // a listing with one entry per line is still well-formed if it ends after a line
  const lineEnd = reply.lastIndexOf('\n', middle - 1) + 1;
  return lineEnd > (body + middle) / 2 ? lineEnd : middle;
}
