import type { Authenticator, Authorizer } from '../broker/access.ts';

/** An authorizer that answers every question with `decide`, and audits nothing. */
export function fakeAuthorizer(decide: Authorizer['authorize'] = () => true): Authorizer {
  return {
    authorize: decide,
    wouldAllow(principal, operation, resource) {
      return this.authorize(principal, operation, resource);
    },
    changed: () => {},
    auditSynced: () => undefined,
  };
}

/** Admits anonymous clients without a quota, and refuses logins. `overrides` changes that. */
export function fakeAuthenticator(overrides: Partial<Authenticator>): Partial<Authenticator> {
  return {
    unnamed: () => ({ name: 'anonymous', tenant: 'default' }),
    login: async () => undefined,
    isValid: () => true,
    isDeleted: () => false,
    meter: () => ({ take: () => 0 }),
    onChange: () => {},
    ...overrides,
  };
}
