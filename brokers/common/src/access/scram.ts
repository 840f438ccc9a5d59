/** SCRAM (RFC 5802 and 7677) without channel binding: the keys, the client's proof and the server side. */
import { createHash, createHmac, pbkdf2, timingSafeEqual } from 'node:crypto';
import { promisify } from 'node:util';
import type { ScramKeys, ScramMechanism } from '@robustmq/core';
import { secretBytes } from './secrets.ts';

const derive = promisify(pbkdf2);

/** The RFC's minimum, and Kafka's default. */
export const SCRAM_ITERATIONS = 4096;
const SALT_BYTES = 16;

const HASHES = { 'SCRAM-SHA-256': 'sha256', 'SCRAM-SHA-512': 'sha512' } as const;
const HASH_BYTES = { sha256: 32, sha512: 64 } as const;

export function isScramMechanism(name: string): name is ScramMechanism {
  return Object.hasOwn(HASHES, name);
}

/** Derives the keys for a new password. */
export async function scramKeys(mechanism: ScramMechanism, password: Uint8Array | string): Promise<ScramKeys> {
  const salt = secretBytes(SALT_BYTES);
  return keysOfSalted(mechanism, await saltedPassword(mechanism, password, salt, SCRAM_ITERATIONS), {
    salt,
    iterations: SCRAM_ITERATIONS,
  });
}

/** Derives the keys from a password that the client has already salted, as Kafka's tools do. */
export function keysOfSalted(
  mechanism: ScramMechanism,
  salted: Uint8Array,
  { salt, iterations }: Pick<ScramKeys, 'salt' | 'iterations'>,
): ScramKeys {
  const hash = HASHES[mechanism];
  const clientKey = createHmac(hash, salted).update('Client Key').digest();
  return {
    salt,
    iterations,
    storedKey: createHash(hash).update(clientKey).digest(),
    serverKey: createHmac(hash, salted).update('Server Key').digest(),
  };
}

/** Whether a plaintext password matches the keys. */
export async function fits(
  mechanism: ScramMechanism,
  keys: ScramKeys,
  password: Uint8Array | string,
): Promise<boolean> {
  const salted = await saltedPassword(mechanism, password, keys.salt, keys.iterations);
  return timingSafeEqual(keysOfSalted(mechanism, salted, keys).storedKey, keys.storedKey);
}

/** A client's proof for the RFC's AuthMessage, and the signature that it expects from the server, both in base64. */
export async function scramProof(
  mechanism: ScramMechanism,
  password: string,
  challenge: Pick<ScramKeys, 'salt' | 'iterations'>,
  authMessage: string,
): Promise<{ readonly proof: string; readonly serverSignature: string }> {
  const hmac = (key: Uint8Array, text: string): Buffer => createHmac(HASHES[mechanism], key).update(text).digest();
  const salted = await saltedPassword(mechanism, password, challenge.salt, challenge.iterations);
  const { storedKey, serverKey } = keysOfSalted(mechanism, salted, challenge);
  const signature = hmac(storedKey, authMessage);
  return {
    proof: base64(hmac(salted, 'Client Key').map((byte, at) => byte ^ (signature[at] ?? 0))),
    serverSignature: base64(hmac(serverKey, authMessage)),
  };
}

function saltedPassword(
  mechanism: ScramMechanism,
  password: Uint8Array | string,
  salt: Uint8Array,
  iterations: number,
): Promise<Buffer> {
  const hash = HASHES[mechanism];
  return derive(password, salt, iterations, HASH_BYTES[hash], hash);
}

/**
 * Dummy keys for an unknown user, which no password matches. The salt is stable for a name, so it does not reveal which
 * users exist.
 */
export function keysOfNobody(mechanism: ScramMechanism, user: string, secret: Uint8Array): ScramKeys {
  const hash = HASHES[mechanism];
  const bytes = HASH_BYTES[hash];
  return {
    salt: createHmac('sha256', secret).update(`${mechanism} ${user}`).digest().subarray(0, SALT_BYTES),
    iterations: SCRAM_ITERATIONS,
    storedKey: secretBytes(bytes),
    serverKey: secretBytes(bytes),
  };
}

/** A client's SCRAM message is invalid. */
export class ScramError extends Error {}

export interface ScramOptions {
  readonly mechanism: ScramMechanism;
  readonly nonce: string;
  readonly keysOf: (user: string) => ScramKeys;
}

/** One exchange: two client messages, each with a response. */
export class ScramExchange {
  readonly #options: ScramOptions;
  #started:
    | { readonly user: string; readonly keys: ScramKeys; readonly nonce: string; readonly said: string }
    | undefined;

  constructor(options: ScramOptions) {
    this.#options = options;
  }

  /** @throws ScramError */
  first(message: string): string {
    // gs2 header, then `n=user,r=nonce` and any extensions
    const [, binding, authorizeAs, bare] = /^([ny]|p=[^,]*),(a=[^,]*)?,(.*)$/s.exec(message) ?? [];
    if (binding === undefined || bare === undefined) throw new ScramError('malformed SCRAM client-first message');
    if (binding.startsWith('p')) throw new ScramError('channel binding is not supported');
    const [, name, clientNonce] = /^n=([^,]+),r=([\x21-\x2b\x2d-\x7e]+)(?:,.*)?$/s.exec(bare) ?? [];
    if (name === undefined || clientNonce === undefined)
      throw new ScramError('the client-first message has no user name or nonce');
    const user = name.replaceAll('=2C', ',').replaceAll('=3D', '=');
    if (authorizeAs !== undefined && authorizeAs !== `a=${name}`)
      throw new ScramError('the authorization identity must match the user name');
    const { mechanism: _, nonce, keysOf } = this.#options;
    const keys = keysOf(user);
    const combinedNonce = clientNonce + nonce;
    const answer = `r=${combinedNonce},s=${base64(keys.salt)},i=${keys.iterations}`;
    this.#started = { user, keys, nonce: combinedNonce, said: `${bare},${answer}` };
    return answer;
  }

  /** `answer` is sent to the client whether or not the proof is valid. @throws ScramError */
  final(message: string): { readonly user: string; readonly isRight: boolean; readonly answer: string } {
    if (this.#started === undefined) throw new ScramError('client-final message without a client-first message');
    const { user, keys, nonce, said } = this.#started;
    this.#started = undefined;
    const [, before, binding, repeated, proof] =
      /^(c=([^,]*),r=([^,]*)(?:,.*?)?),p=([A-Za-z0-9+/=]+)$/s.exec(message) ?? [];
    if (before === undefined || proof === undefined) throw new ScramError('malformed SCRAM client-final message');
    const header = Buffer.from(binding ?? '', 'base64').toString();
    // older versions of librdkafka prepend their own nonce a second time, which Apache Kafka also accepts
    if (repeated?.endsWith(nonce) !== true || !/^[ny],(a=[^,]*)?,$/.test(header))
      throw new ScramError('the client-final message does not match the client-first message');
    const hash = HASHES[this.#options.mechanism];
    const signed = `${said},${before}`;
    const signature = createHmac(hash, keys.storedKey).update(signed).digest();
    const given = Buffer.from(proof, 'base64');
    const clientKey = Buffer.from(signature.map((byte, at) => byte ^ (given[at] ?? 0)));
    // the password may have changed since the first message
    const { storedKey } = this.#options.keysOf(user);
    const isRight =
      given.length === signature.length && timingSafeEqual(createHash(hash).update(clientKey).digest(), storedKey);
    const answer = isRight
      ? `v=${createHmac(hash, keys.serverKey).update(signed).digest('base64')}`
      : 'e=invalid-proof';
    return { user, isRight, answer };
  }
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64');
}
