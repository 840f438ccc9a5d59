/** Client for the Admin API. URLs are relative, so that the page works under any proxy path. */
import { useEffect, useState } from 'preact/hooks';
import type { ErrorBody } from '../src/admin/errors.ts';

export type Query = Readonly<Record<string, string | number | undefined>>;

const REFRESH_MS = 2000;
/** Slow endpoints are polled less often: the pause is ten times the duration of the request. */
const BACKOFF_FACTOR = 10;
/** Caps the pause, so that a node that hung for a minute does not freeze the view for ten. */
const MAX_BACKOFF_MS = 30_000;
const MANAGEMENT_ERRORS: Readonly<Record<number, string>> = { 401: 'NOT_AUTHORIZED', 404: 'RESOURCE_UNKNOWN' };

/** Empty parameters are omitted. */
export function url(path: readonly string[], query: Query = {}): string {
  const given = Object.entries(query).flatMap(([name, value = '']) => (value === '' ? [] : [[name, `${value}`]]));
  return `api/v1/${path.map(encodeURIComponent).join('/')}?${new URLSearchParams(given)}`;
}

/** An error from the node. Its name is the error code, and its message ends with the hint. */
export class NodeError extends Error {
  /** The message without the hint. */
  readonly reason: string;
  readonly status: number;

  constructor(status: number, { code, message, hint }: ErrorBody) {
    super([message, hint].filter(Boolean).join('. '));
    this.name = code;
    this.reason = message;
    this.status = status;
  }
}

/** @throws {NodeError} if the node refuses */
export async function request(address: string, init: RequestInit = {}): Promise<Response> {
  // the browser would resolve such a segment, and send the request to another route
  if (/^[^?]*\/\.\.?(\/|\?|$)/.test(address)) throw new Error('A browser cannot put the names "." and ".." in a URL');
  // a relative URL would inherit `user:password@` from the page's URL, and fetch rejects URLs with credentials
  const answer = await fetch(new URL(address, location.origin + location.pathname), init).catch(() => {
    throw new Error('The node is not responding');
  });
  if (answer.ok) return answer;
  // RabbitMQ's management API has `error` and `reason` instead
  const errorBody: ErrorBody & { readonly reason?: string } = await answer
    .json()
    .catch(() => ({ code: `${answer.status}`, message: answer.statusText }));
  if (errorBody.reason === undefined) throw new NodeError(answer.status, errorBody);
  throw new NodeError(answer.status, { code: MANAGEMENT_ERRORS[answer.status] ?? 'Error', message: errorBody.reason });
}

export async function call<T>(method: string, address: string, body?: object): Promise<T> {
  const sent = body && { headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) };
  const answer = await request(address, { method, ...sent });
  const text = await answer.text();
  return text === '' ? (undefined as T) : JSON.parse(text); // callers of such routes ignore the result
}

export interface Loaded<T> {
  readonly data?: T;
  readonly error?: Error;
}

/**
 * Polls while the page is visible, and immediately when `version` changes. Keeps the last response until the next one
 * arrives.
 */
export function useJson<T>(address: string, version = 0): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>({});
  const isVisible = useIsVisible();
  useEffect(() => {
    let isWanted = isVisible;
    const follow = async (): Promise<void> => {
      while (isWanted) {
        const began = performance.now();
        await call<T>('GET', address).then(
          (data) => isWanted && setLoaded({ data }),
          (error: Error) => isWanted && setLoaded((before) => (isGone(error) ? { error } : { ...before, error })),
        );
        const restMs = Math.min(MAX_BACKOFF_MS, BACKOFF_FACTOR * (performance.now() - began));
        await new Promise((resolve) => setTimeout(resolve, Math.max(REFRESH_MS, restMs)));
      }
    };
    void follow();
    return () => {
      isWanted = false;
    };
  }, [address, version, isVisible]);
  return loaded;
}

/** Asks once, and again when the request changes. For answers that are expensive. */
export function useOnce<T>(method: 'GET' | 'POST', address: string, body?: object): Loaded<T> {
  const [loaded, setLoaded] = useState<Loaded<T>>({});
  useEffect(() => {
    call<T>(method, address, body).then(
      (data) => setLoaded({ data }),
      (error: Error) => setLoaded({ error }),
    );
  }, [method, address, JSON.stringify(body)]);
  return loaded;
}

/** The last response must not stay on the page once the user has lost the permission, or its subject was deleted. */
function isGone({ name }: Error): boolean {
  return name.startsWith('NOT_AUTH') || name.endsWith('_UNKNOWN');
}

export function useIsVisible(): boolean {
  const [isVisible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = (): void => setVisible(!document.hidden);
    document.addEventListener('visibilitychange', update);
    return () => document.removeEventListener('visibilitychange', update);
  }, []);
  return isVisible;
}
