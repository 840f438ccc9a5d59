import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { buffer } from 'node:stream/consumers';

const TIMEOUT_MS = 20_000;

/** A NameNode's WebHDFS address. */
export interface NameNodeAddress {
  readonly httpAddress: string;
}

export interface Reply {
  /** The HTTP status, followed by the exception name if there is one. */
  readonly said: string;
  readonly location: string | undefined;
  readonly body: Buffer;
}

/** Sends an HTTP request. It does not use fetch, which fails on a DataNode's unsolicited `100 Continue`. */
export async function httpRequest(
  method: string,
  url: string,
  body: string | Uint8Array = '',
  timeoutMs = TIMEOUT_MS,
): Promise<Reply> {
  const out = request(url, { method, agent: false, signal: AbortSignal.timeout(timeoutMs) });
  try {
    out.end(body);
    // `once` returns an untyped tuple; this event's only argument is the response
    const [reply] = (await once(out, 'response')) as [IncomingMessage];
    const content = await buffer(reply);
    const exception = /"exception":"(\w+)"/.exec(content.toString('latin1'))?.[1];
    const said = [String(reply.statusCode), ...((reply.statusCode ?? 0) >= 400 && exception ? [exception] : [])].join(
      ' ',
    );
    return { said, location: reply.headers.location, body: content };
  } catch (error) {
    if (error instanceof Error && error.name === 'AbortError') throw new Error('silent');
    throw error;
  }
}

/** Sends a request without a body to the NameNode and does not follow redirects. */
export function callNameNode(
  nameNode: NameNodeAddress,
  method: string,
  pathAndQuery: string,
  timeoutMs?: number,
): Promise<Reply> {
  return httpRequest(method, `${nameNode.httpAddress}/webhdfs/v1${pathAndQuery}`, '', timeoutMs);
}

/**
 * Creates a directory, a write that involves only the NameNode. Creating a file instead would go through a DataNode,
 * which may send its request to a paused NameNode that then executes it on resuming.
 */
export async function makeDirectory(nameNode: NameNodeAddress, path: string, user: string): Promise<string> {
  const { said } = await callNameNode(nameNode, 'PUT', `${path}?op=MKDIRS&user.name=${user}`);
  return said;
}

/** @returns `created`, or the error response */
export async function put(
  nameNode: NameNodeAddress,
  path: string,
  body: string | Uint8Array,
  { overwrite = false, user }: { readonly overwrite?: boolean; readonly user?: string } = {},
): Promise<string> {
  const as = user === undefined ? '' : `&user.name=${user}`;
  const redirect = await callNameNode(nameNode, 'PUT', `${path}?op=CREATE&overwrite=${overwrite}${as}`);
  if (redirect.location === undefined) return redirect.said;
  const { said } = await httpRequest('PUT', redirect.location, body);
  return said === '201' ? 'created' : said;
}

export async function get(nameNode: NameNodeAddress, path: string, range = '', timeoutMs?: number): Promise<string> {
  return (await bytesOf(nameNode, path, range, timeoutMs)).toString();
}

export async function bytesOf(
  nameNode: NameNodeAddress,
  path: string,
  range = '',
  timeoutMs?: number,
): Promise<Buffer> {
  const redirect = await callNameNode(nameNode, 'GET', `${path}?op=OPEN${range}`, timeoutMs);
  if (redirect.location === undefined) throw new Error(redirect.said);
  const { said, body } = await httpRequest('GET', redirect.location, '', timeoutMs);
  if (said !== '200') throw new Error(said);
  return body;
}

/** Lists all files and empty directories by their path relative to `directory`. Directories end with a slash. */
export async function namesBelow(nameNode: NameNodeAddress, directory: string, above = ''): Promise<string[]> {
  const { body } = await callNameNode(nameNode, 'GET', `${directory}?op=LISTSTATUS`);
  // the format that WebHDFS documents
  const { FileStatuses } = JSON.parse(body.toString()) as {
    FileStatuses?: { FileStatus: readonly { readonly pathSuffix: string; readonly type: string }[] };
  };
  const names: string[] = [];
  for (const { pathSuffix, type } of FileStatuses?.FileStatus ?? []) {
    if (type !== 'DIRECTORY') names.push(`${above}${pathSuffix}`);
    else {
      const inside = await namesBelow(nameNode, `${directory}/${pathSuffix}`, `${above}${pathSuffix}/`);
      names.push(...(inside.length === 0 ? [`${above}${pathSuffix}/`] : inside));
    }
  }
  return names;
}
