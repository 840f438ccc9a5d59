import { createHash } from 'node:crypto';
import { unescape as decode } from 'node:querystring';
import type { ExternalAuthenticator } from '@robustmq/broker-common/internal/access';
import { type Clock, type Logger, type Login, type Principal, RobustError, type Role } from '@robustmq/core';
import { ROLES } from '@robustmq/core/internal/broker';
import { lruCache, type Problem } from '@robustmq/core/internal/runtime';
import type { HookValues } from '@robustmq/core/internal/settings';
import type { AdminBypass } from './admin-bypass.ts';
import { whyFailed } from './why-failed.ts';

const MAX_CACHED = 100_000;
const MAX_RESPONSE_BYTES = 65_536;
/** How long admin logins bypass the hook after it has failed. */
const BYPASS_MS = 30_000;

type AuthResult = Awaited<ReturnType<ExternalAuthenticator['authenticate']>>;

export interface HookDependencies {
  readonly clock: Clock;
  readonly logger: Logger;
  readonly bypass?: () => Pick<AdminBypass, 'allows' | 'noteAnswer'>;
}

/**
 * Calls the operator's HTTP service for each login that has a user name. While the service is down, the cluster's
 * admins are checked against their stored password. Everyone else must retry, because the service might have denied
 * them.
 */
export class HttpHook implements ExternalAuthenticator {
  readonly #settings: HookValues;
  readonly #dependencies: HookDependencies;
  /** Cached results, oldest first. */
  readonly #cache = lruCache<string, { readonly answer: AuthResult; readonly until: number }>(MAX_CACHED);
  /** Set if the last request failed. */
  #failure: { readonly why: string; readonly at: number } | undefined;
  #probe: Promise<unknown> | undefined;

  constructor(settings: HookValues, world: HookDependencies) {
    this.#settings = settings;
    this.#dependencies = world;
  }

  get recheckMs(): number | undefined {
    return this.#settings.recheckMs;
  }

  /** For `/readyz`. */
  warnings(): Problem[] {
    if (this.#failure === undefined) return [];
    const detail = `its last request failed (${this.#failure.why}), so only the cluster's admins can log in with a password, except by SCRAM`;
    return [{ code: 'LOGIN_HOOK_DOWN', where: 'access.hook', detail }];
  }

  async authenticate(login: Login): Promise<AuthResult> {
    if (login.user === undefined) return undefined;
    const { protocol, host, clientId, user, certificate } = login;
    const password = login.password === undefined ? undefined : Buffer.from(login.password as Uint8Array).toString();
    const payload = JSON.stringify({ protocol, host, clientId, user, password, certificate });
    const key = createHash('sha256').update(payload).digest('base64');
    const now = this.#dependencies.clock.monotonic();
    const known = this.#cache.get(key);
    if (known !== undefined && known.until > now) return known.answer;
    // only logins with a password may bypass the hook: one without could fall back to the client's certificate
    const mayBypass = Boolean(password) && this.#dependencies.bypass?.().allows(login) === true;
    const callAndCache = async (): Promise<AuthResult> => {
      const answer = await this.#callHook(payload, user);
      if (answer === 'failed' && mayBypass) return undefined;
      if (answer === 'failed')
        throw new RobustError('LOGIN_HOOK_DOWN', 'the login cannot be checked now', {
          hint: 'Try again',
          retryable: true,
        });
      await this.#dependencies.bypass?.().noteAnswer(login, answer === 'refused');
      this.#cache.set(key, { answer, until: now + this.#settings.cacheMs });
      return answer;
    };
    if (!mayBypass || this.#failure === undefined || now - this.#failure.at >= BYPASS_MS) return callAndCache();
    // call the hook in the background, to detect when it recovers
    this.#probe ??= callAndCache().finally(() => {
      this.#probe = undefined;
    });
    return undefined;
  }

  async #callHook(payload: string, user: string): Promise<AuthResult | 'failed'> {
    const { timeoutMs } = this.#settings;
    const { clock, logger } = this.#dependencies;
    const timeout = new AbortController();
    const timer = clock.timer(timeoutMs, () => timeout.abort(new Error(`no response in ${timeoutMs} ms`)));
    try {
      const answer = await post(this.#settings.url, payload, user, timeout.signal);
      if (this.#failure !== undefined) logger.info({ stateOf: 'access.hook' }, 'access.hook is responding again');
      this.#failure = undefined;
      return answer;
    } catch (error) {
      const why = whyFailed(error);
      if (why !== this.#failure?.why)
        logger.warn(
          { stateOf: 'access.hook', why },
          "access.hook is unavailable: only the cluster's admins can log in with a password",
        );
      this.#failure = { why, at: clock.monotonic() };
      return 'failed';
    } finally {
      timer.cancel();
    }
  }
}

async function post(to: string, payload: string, user: string, signal: AbortSignal): Promise<AuthResult> {
  const { url, headers } = requestTo(to);
  const response = await fetch(url, { method: 'POST', headers, body: payload, signal });
  // fetch follows 301 to 303 with a GET and no body, so an empty 200 says nothing about this login
  const text = await response.text();
  if (response.redirected && text === '') throw new Error('empty response after a redirect: configure the final URL');
  if (response.status === 401 || response.status === 403) return 'refused';
  if (!response.ok || text.length > MAX_RESPONSE_BYTES) throw new Error(`status ${response.status}`);
  return parseResult(text === '' ? { result: 'allow' } : parse(text), user);
}

/**
 * Moves the URL's user and password into an Authorization header, because `fetch` rejects a URL with credentials and
 * quotes them in its error.
 */
function requestTo(given: string): { url: URL; headers: Record<string, string> } {
  const url = new URL(given);
  const headers: Record<string, string> = { 'content-type': 'application/json' };
  if (url.username !== '' || url.password !== '')
    headers.authorization = `Basic ${Buffer.from(decode(`${url.username}:${url.password}`)).toString('base64')}`;
  url.username = '';
  url.password = '';
  return { url, headers };
}

/** Parses JSON. The parser's own error is replaced because it quotes the text, which may contain the password. */
function parse(text: string): object {
  try {
    return JSON.parse(text);
  } catch {
    throw new Error('the response is not JSON');
  }
}

/** Parses `{"result": "allow" | "deny" | "ignore", "role": ...}`. "ignore" falls back to the cluster's users. */
function parseResult(answer: { readonly result?: unknown; readonly role?: unknown }, name: string): AuthResult {
  const { result, role } = answer;
  if (result === 'deny') return 'refused';
  if (result === 'ignore') return undefined;
  if (result !== 'allow') throw new Error('the response has no "result" of "allow", "deny" or "ignore"');
  if (role !== undefined && !(ROLES as readonly unknown[]).includes(role))
    throw new Error('the response has an unknown role');
  return { name, ...(role !== undefined && { role: role as Role }) } satisfies Pick<Principal, 'name' | 'role'>;
}
