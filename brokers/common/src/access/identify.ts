import type { BrokerContext, Login, Principal } from '@robustmq/core';

/**
 * Logs a client in by its credentials, or by its connection alone if it has none.
 * @param ignoresCredentials for the placeholders that some clients send when no user is configured
 * @returns undefined if the client is refused
 * @throws a retryable error if the login cannot be checked for now
 */
export function identify(
  { authenticator, authorizer }: Pick<BrokerContext, 'authenticator' | 'authorizer'>,
  login: Login,
  ignoresCredentials = false,
): Principal | undefined | Promise<Principal | undefined> {
  const isAnonymous = (login.user ?? login.password ?? login.token) === undefined || ignoresCredentials;
  if (!isAnonymous) return authenticator.login({ ...login, canRetry: true });
  const principal = authenticator.unnamed(login);
  // Anonymous access is not allowed. Use the normal login path, so that the failure is logged and delayed like any
  // other.
  if (principal === undefined) return authenticator.login(login);
  return authorizer.authorize(principal, 'connect', { type: 'cluster' }) ? principal : undefined;
}
