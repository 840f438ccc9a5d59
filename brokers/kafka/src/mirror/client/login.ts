import { SCRAM_ITERATIONS, scramProof } from '@robustmq/broker-common/internal/access';
import type { SourceConfig } from '@robustmq/core/internal/settings';
import { ERRORS } from '../../error-codes.ts';
import type { SourceConnection } from './connection.ts';
import { errorNameOf, sourceDenied } from './errors.ts';

/** Kafka allows 16,384. The limit keeps a source from occupying a thread of the pool that also reads files. */
const MAX_ITERATIONS = 100_000;

/** Logs in with SASL. @returns the session's lifetime in ms, or 0 if it has no limit @throws SOURCE_DENIED */
export async function logIn(
  connection: SourceConnection,
  { mechanism, user, password }: NonNullable<SourceConfig['sasl']>,
  nonce: string,
): Promise<number> {
  const failed = (why: string): Error => sourceDenied(`the login of ${user} at ${connection.address} failed: ${why}`);
  const send = async (message: string): Promise<{ readonly text: string; readonly lifetimeMs: number }> => {
    const answer = await connection.call('SaslAuthenticate', { authBytes: Buffer.from(message) });
    if (answer.errorCode !== ERRORS.NONE) throw failed(answer.errorMessage ?? errorNameOf(answer.errorCode));
    return { text: answer.authBytes.toString(), lifetimeMs: answer.sessionLifetimeMs };
  };

  const { errorCode, mechanisms } = await connection.call('SaslHandshake', { mechanism });
  if (errorCode !== ERRORS.NONE)
    throw failed(`the listener does not offer ${mechanism}. Its mechanisms: ${mechanisms.join(', ') || 'none'}`);
  if (mechanism === 'PLAIN') return (await send(`\0${user}\0${password}`)).lifetimeMs;

  // RFC 5802, without channel binding
  const first = `n=${user.replaceAll('=', '=3D').replaceAll(',', '=2C')},r=${nonce}`;
  const { text: challenge } = await send(`n,,${first}`);
  const [, combinedNonce = '', salt = '', count] = /^r=([^,]+),s=([^,]+),i=(\d+)(?:,|$)/.exec(challenge) ?? [];
  if (!combinedNonce.startsWith(nonce)) throw failed('its SCRAM challenge is invalid');
  const iterations = Number(count);
  if (iterations < SCRAM_ITERATIONS || iterations > MAX_ITERATIONS)
    throw failed(`it asks for ${iterations} iterations, outside ${SCRAM_ITERATIONS} to ${MAX_ITERATIONS}`);
  const final = `c=biws,r=${combinedNonce}`;
  const salting = { salt: Buffer.from(salt, 'base64'), iterations };
  const { proof, serverSignature } = await scramProof(mechanism, password, salting, `${first},${challenge},${final}`);
  const { text, lifetimeMs } = await send(`${final},p=${proof}`);
  if (text.split(',')[0] !== `v=${serverSignature}`) throw failed('the server did not prove that it knows the user');
  return lifetimeMs;
}
