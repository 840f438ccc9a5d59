import { createPublicKey } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import type { ExternalAuthenticator } from '@robustmq/broker-common/internal/access';
import {
  type Clock,
  type Logger,
  type Login,
  type Principal,
  RobustError,
  type Role,
  systemClock,
} from '@robustmq/core';
import { ROLES } from '@robustmq/core/internal/broker';
import type { TokenValues } from '@robustmq/core/internal/settings';
import type { JWTPayload, JWTVerifyGetKey } from 'jose';
import { remoteKeys } from './remote-keys.ts';
import { whyFailed } from './why-failed.ts';

type Jose = typeof import('jose');

export interface Tokens extends ExternalAuthenticator {
  /** The URL of the keys, or the text of their file. */
  readonly keys: string;
}

/** Allowed clock skew between machines, in seconds. */
const CLOCK_TOLERANCE_SECONDS = 30;

/**
 * JSON Web Tokens, as OAuth servers issue them. Programs send them as a bearer token; over MQTT as the password.
 * @throws TOKEN_KEYS_INVALID
 */
export async function openTokens(settings: TokenValues, logger: Logger, clock: Clock = systemClock): Promise<Tokens> {
  const jose = await import('jose');
  const [source, keys] = await keysOf(settings.keys, jose, clock, logger);
  const { issuer, audience } = settings;
  const expected = { clockTolerance: CLOCK_TOLERANCE_SECONDS, issuer, audience };
  const verify = async (token: string, key: JWTVerifyGetKey): Promise<JWTPayload> => {
    try {
      return (await jose.jwtVerify(token, key, { ...expected, requiredClaims: ['exp'] })).payload;
    } catch (error) {
      // a token without a key id during key rotation: jose leaves it to the caller to try each key
      if (!(error instanceof jose.errors.JWKSMultipleMatchingKeys)) throw error;
      for await (const candidate of error)
        try {
          return await verify(token, () => candidate);
        } catch (refusal) {
          if (!(refusal instanceof jose.errors.JWSSignatureVerificationFailed)) throw refusal;
        }
      throw new jose.errors.JWSSignatureVerificationFailed();
    }
  };
  return {
    keys: source,
    authenticate: async (login) => {
      const token = tokenIn(login);
      if (token === undefined) return undefined;
      try {
        const payload = await verify(token, keys);
        return principalOf(payload, settings);
      } catch (error) {
        // log only the reason, never the token
        logger.info({ protocol: login.protocol, host: login.host, why: whyFailed(error) }, 'refused a token');
        return 'refused';
      }
    },
  };
}

function tokenIn({ token, password }: Login): string | undefined {
  if (token !== undefined) return token;
  const text = password === undefined ? '' : Buffer.from(password as Uint8Array).toString();
  return /^eyJ[\w-]+\.[\w-]+\.[\w-]+$/.test(text) ? text : undefined;
}

function principalOf(payload: JWTPayload, { userClaim, roleClaim }: TokenValues): Omit<Principal, 'tenant'> {
  const name = claimIn(payload, userClaim);
  if (typeof name !== 'string' || name === '') throw new Error(`it has no claim ${userClaim}`);
  const claim = roleClaim === undefined ? undefined : claimIn(payload, roleClaim);
  const role = strongestRole([claim].flat());
  if (claim !== undefined && role === undefined) throw new Error(`its claim ${roleClaim} contains no known role`);
  return { name, ...(role !== undefined && { role }), until: ((payload.exp ?? 0) + CLOCK_TOLERANCE_SECONDS) * 1000 };
}

/**
 * Looks up a claim by its full name, which may be a URL with dots, or else by a path such as Keycloak's
 * `realm_access.roles`.
 */
function claimIn(payload: JWTPayload, name: string): unknown {
  if (Object.hasOwn(payload, name)) return payload[name];
  let found: unknown = payload;
  for (const part of name.split('.'))
    found = typeof found === 'object' && found !== null ? Reflect.get(found, part) : undefined;
  return found;
}

/** OAuth servers list all of a user's roles, including those that mean nothing here. */
function strongestRole(names: readonly unknown[]): Role | undefined {
  return ROLES.findLast((role) => names.includes(role));
}

/**
 * `from` is a JWKS URL, refetched when there are new keys, or a file with a JWKS or one PEM public key or certificate.
 */
async function keysOf(
  from: string,
  jose: Jose,
  clock: Clock,
  logger: Logger,
): Promise<[source: string, keys: JWTVerifyGetKey]> {
  try {
    if (/^https?:\/\//.test(from)) return [from, remoteKeys(new URL(from), jose, clock, logger)];
    // reject a key given in place of a path: the "file not found" error would quote it
    if (/^\s*(-----BEGIN|\{\s*")/.test(from)) throw new Error('the value is a key, not the path of a file');
    const text = await readFile(from, 'utf8');
    if (text.trimStart().startsWith('{')) return [text, jose.createLocalJWKSet(JSON.parse(text))];
    // do not pass other content to a parser, whose error could quote the file, which may hold a shared secret
    if (!text.includes('-----BEGIN')) throw new Error(`${from} is neither JSON nor PEM`);
    const key = createPublicKey(text);
    return [text, () => key];
  } catch (cause) {
    throw new RobustError('TOKEN_KEYS_INVALID', `access.tokens.keys: ${(cause as Error).message}`, {
      cause,
      hint: 'Specify a file with a JWKS or a PEM public key, or the URL of a JWKS',
    });
  }
}
