import {
  type MockServer,
  type Responder,
  startMockServer,
  text,
} from '../../../engines/hdfs/test/support/mock-server.ts';

/** An S3 error response body. */
export const s3ErrorBody = (code: string): string =>
  `<?xml version="1.0"?><Error><Code>${code}</Code><Message>no</Message></Error>`;

/** The response of a server that is not a store. */
export const HTML = '<html>hello</html>';

export function xml(status: number, body: string): Responder {
  return text(status, body, { 'content-type': 'application/xml' });
}

/** Runs `run` against a server that gives the same response to every request. */
export async function withFixedResponse(answer: Responder, run: (endpoint: string) => Promise<void>): Promise<void> {
  const server: MockServer = await startMockServer(answer);
  try {
    await run(server.address);
  } finally {
    await server.close();
  }
}
