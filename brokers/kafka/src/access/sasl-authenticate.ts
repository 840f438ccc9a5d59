import { retryUntil } from '@robustmq/broker-common/internal/runtime';
import { type Api, defineApi } from '../api/api.ts';
import { ERRORS } from '../error-codes.ts';
import { saslAuthenticateSchema } from '../schema/sasl-authenticate.ts';
import type { SaslStep } from './identity.ts';

const EMPTY_BYTES = new Uint8Array(0);
/** A login waits this long for a failing hook. kafkajs never retries this request, and waits 30 s for its response. */
const RETRY_MS = 20_000;

/** Runs one step of the chosen mechanism. No other request on the connection is processed until the step finishes. */
export const saslAuthenticate: Api = defineApi(saslAuthenticateSchema, async ({ authBytes }, context) => {
  const { identity, services, logger } = context;
  const { clock } = services;
  const attempt = (): Promise<SaslStep | undefined> => identity.step(Buffer.from(authBytes));
  const release = context.hold();
  try {
    const step = await (identity.canRepeatStep ? retryUntil(clock, clock.monotonic() + RETRY_MS, attempt) : attempt());
    if (step === undefined)
      return {
        errorCode: ERRORS.ILLEGAL_SASL_STATE,
        errorMessage: 'send SaslHandshake before SaslAuthenticate',
        authBytes: EMPTY_BYTES,
      };
    const bytes = Buffer.from(step.answer ?? '');
    if (step.is !== 'refused')
      return {
        errorCode: ERRORS.NONE,
        errorMessage: null,
        authBytes: bytes,
        sessionLifetimeMs: step.is === 'done' ? lifetime(identity.principal?.until, services.clock.wall()) : 0,
      };
    logger.info({ why: step.why }, 'refused a Kafka login');
    return { errorCode: ERRORS.SASL_AUTHENTICATION_FAILED, errorMessage: step.why, authBytes: bytes };
  } finally {
    release();
  }
});

/** The session lifetime in ms, or 0 for unlimited. */
function lifetime(until: number | undefined, now: number): number {
  return until === undefined ? 0 : Math.max(1, Math.floor(until - now));
}
