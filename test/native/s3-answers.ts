import { type Answer, type LittleServer, littleServer, text } from '../../engines/hdfs/test/support/little-server.ts';

/** An S3 error response body. */
export const problem = (code: string): string =>
  `<?xml version="1.0"?><Error><Code>${code}</Code><Message>no</Message></Error>`;

/** The response of a server that is not a store. */
export const HTML = '<html>hello</html>';

export function xml(status: number, body: string): Answer {
  return text(status, body, { 'content-type': 'application/xml' });
}

/** Runs `run` against a server that gives the same response to every request. */
export async function answering(answer: Answer, run: (endpoint: string) => Promise<void>): Promise<void> {
  const server: LittleServer = await littleServer(answer);
  try {
    await run(server.address);
  } finally {
    await server.close();
  }
}
