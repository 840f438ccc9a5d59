import { keysOfSalted, SCRAM_ITERATIONS } from '@robustmq/broker-common/internal/access';
import type { AccessControl, ScramKeys, ScramMechanism } from '@robustmq/core';
import { type Api, defineApi, MAX_CONCURRENT_CHANGES, type RequestContext } from '../api/api.ts';
import { reportChange } from '../api/changes.ts';
import { isFailure } from '../api/partition.ts';
import { ERRORS } from '../error-codes.ts';
import { alterUserScramCredentialsSchema } from '../schema/alter-user-scram-credentials.ts';
import type { RequestOf } from '../schema/table.ts';
import { failure, type KafkaFailure } from '../storage-errors.ts';
import { accessControl, changeFailure } from './binding.ts';
import { SCRAM_MECHANISMS } from './scram-mechanisms.ts';

const MAX_ITERATIONS = 16_384;

type Request = RequestOf<typeof alterUserScramCredentialsSchema>;

interface Change {
  readonly mechanism: ScramMechanism;
  /** Undefined deletes the credentials. */
  readonly keys: ScramKeys | undefined;
}

/**
 * Sets or deletes passwords that the client has already salted. A new user has the role `none`, so ACLs decide what it
 * may do.
 */
export const alterUserScramCredentials: Api = defineApi(alterUserScramCredentialsSchema, async (request, context) => {
  const users = new Set([...request.deletions, ...request.upsertions].map(({ name }) => name));
  const control = accessControl(context, 'alter', `AlterUserScramCredentials ${[...users].slice(0, 10).join()}`);
  const alter = async (user: string) => {
    const failed = isFailure(control) ? control : await alterUser(user, request, control, context);
    return { user, errorCode: failed?.code ?? ERRORS.NONE, errorMessage: failed?.message ?? null };
  };
  return { results: await context.pace.map(users, alter, MAX_CONCURRENT_CHANGES) };
});

/** Validates all of the request's changes for this user before applying any of them. */
async function alterUser(
  user: string,
  { deletions, upsertions }: Request,
  control: AccessControl,
  context: RequestContext,
): Promise<KafkaFailure | undefined> {
  const changes: Change[] = [];
  for (const change of [
    ...deletions.filter(({ name }) => name === user).map(deletionParser(control)),
    ...upsertions.filter(({ name }) => name === user).map(parseUpsertion),
  ]) {
    if (isFailure(change)) return change;
    if (changes.some(({ mechanism }) => mechanism === change.mechanism))
      return failure('DUPLICATE_RESOURCE', `${change.mechanism} of ${user} is altered twice`);
    changes.push(change);
  }
  // replacing keys removes those of the other mechanism, so additions come last
  const stored = changes.length > 1 ? [...control.users()].find(({ name }) => name === user)?.scram : undefined;
  const isAddition = ({ mechanism }: Change): number => Number(stored?.[mechanism] === undefined);
  for (const { mechanism, keys } of changes.toSorted((one, other) => isAddition(one) - isAddition(other))) {
    const failed = await control.setScramKeys(user, mechanism, keys).then(() => undefined, changeFailure(context));
    if (failed !== undefined) return failed;
    const password = keys === undefined ? '(removed)' : '(changed)';
    reportChange(context, 'alter', { type: 'cluster' }, 'AlterUserScramCredentials', { user, mechanism, password });
  }
  return undefined;
}

function deletionParser(control: AccessControl) {
  return ({ name, mechanism: code }: Request['deletions'][number]): Change | KafkaFailure => {
    const mechanism = SCRAM_MECHANISMS.get(code);
    if (mechanism === undefined) return failure('UNSUPPORTED_SASL_MECHANISM', `unknown SCRAM mechanism ${code}`);
    for (const user of control.users())
      if (user.name === name && user.scram[mechanism] !== undefined) return { mechanism, keys: undefined };
    return failure('RESOURCE_NOT_FOUND', `${name} has no ${mechanism} credentials`);
  };
}

function parseUpsertion(wanted: Request['upsertions'][number]): Change | KafkaFailure {
  const { name, iterations, salt, saltedPassword } = wanted;
  const mechanism = SCRAM_MECHANISMS.get(wanted.mechanism);
  if (mechanism === undefined)
    return failure('UNSUPPORTED_SASL_MECHANISM', `unknown SCRAM mechanism ${wanted.mechanism}`);
  if (name === '' || salt.length === 0 || saltedPassword.length === 0)
    return failure('UNACCEPTABLE_CREDENTIAL', 'a name, salt or password is missing');
  if (iterations < SCRAM_ITERATIONS || iterations > MAX_ITERATIONS)
    return failure('UNACCEPTABLE_CREDENTIAL', `iterations must be between ${SCRAM_ITERATIONS} and ${MAX_ITERATIONS}`);
  // copy the salt, because the request buffer is reused
  return { mechanism, keys: keysOfSalted(mechanism, saltedPassword, { salt: Buffer.from(salt), iterations }) };
}
