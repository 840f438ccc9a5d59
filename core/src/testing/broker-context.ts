import type { BrokerContext } from '../broker.ts';
import { MemoryMeta } from '../meta/memory-meta.ts';
import { RobustError } from '../runtime/errors.ts';
import { fakeAuthenticator, fakeAuthorizer } from './access.ts';

type NodeServices = Pick<BrokerContext, 'accessControl' | 'authorizer' | 'later' | 'meta' | 'schemas'> & {
  readonly authenticator: ReturnType<typeof fakeAuthenticator>;
};

/**
 * What a node adds to a broker's context, for tests that open a broker directly. Every client is admitted as anonymous
 * and may do everything, and there are no users, rules, schemas or delayed messages. Spread it first.
 */
export function brokerContextDefaults(): NodeServices {
  const authenticator: NodeServices['authenticator'] = fakeAuthenticator({
    login: async (login) => authenticator.unnamed?.(login),
  });
  return {
    meta: new MemoryMeta(),
    authorizer: fakeAuthorizer(),
    authenticator,
    accessControl: {
      rules: () => [],
      users: () => [],
      quotas: () => [],
      addRule: refuse,
      deleteRule: refuse,
      setQuota: refuse,
      setScramKeys: refuse,
    },
    schemas: { check: () => undefined },
    later: {
      intake: undefined,
      overdue: () => [],
      check: refuse,
      prepare: refuse,
      schedule: refuse,
      openIntake: refuse,
    },
  };
}

function refuse(): never {
  throw new RobustError('NOT_SUPPORTED', 'this test gave the broker no real accessControl or later', {
    hint: "Add one to the broker's context",
  });
}
