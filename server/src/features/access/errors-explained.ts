import type { Explanations } from '../../errors-explained.ts';

export const ERRORS: Explanations = {
  LOGIN_HOOK_DOWN: {
    means:
      "The last request to access.hook failed. The cluster's admins log in with their stored password; other logins that need the hook get a retryable error.",
    todo: 'Check the service. The warning clears as soon as the service responds to a login.',
  },
  OWNER_MISSING: {
    means:
      'Logins are required, but a session, dead-letter route or cron message belongs to no user, for example because an anonymous client created it.',
    todo: 'To assign it, log in as its owner and resume the session, declare the queue again, or run `robust-server topic alter --dead-letter-topic`. To end it, use `session delete` or `later cancel`, or remove the route.',
  },
  RULES_OUTDATED: {
    means:
      'The node has been isolated for longer than access.maxRuleAgeMs. It may have missed revocations, so it refuses all clients.',
    todo: 'Restore its connection to the other nodes.',
  },
  NO_ADMIN: {
    means: 'The node requires logins, and no user has both the role admin and a password.',
    todo: 'Restart one node with access.adminPassword set. It creates the user admin with that password.',
  },
  ADMIN_NEEDED: {
    means: 'The first user or rule ends access without a login, and nobody could administer the node afterwards.',
    todo: 'Run `robust-server user add admin --role admin`, log in as that user, and repeat the request.',
  },
  LAST_ADMIN: {
    means: 'The change would leave no user who has the role admin and a password.',
    todo: 'Add another admin first.',
  },
  ACCESS_DIFFERS: {
    means: "Other nodes have different access settings, so a client's rights depend on the node that it reaches.",
    todo: 'Give all nodes the same `access` section, and reload each with SIGHUP.',
  },
  AUDIT_FILE_FAILING: {
    means: 'The audit file cannot be written. Up to 10,000 lines wait in memory; later ones are lost.',
    todo: 'Create its directory, correct its permissions, or free space. The node retries every second.',
  },
  TOKEN_KEYS_INVALID: {
    means: 'The keys used to verify tokens cannot be read.',
    todo: 'Set access.tokens.keys to a file with a JWKS or a PEM public key, or to the URL of a JWKS.',
  },
  NOT_AUTHENTICATED: {
    means: 'The node requires authentication, or the user name or password is wrong.',
    todo: 'Set ROBUST_USER and ROBUST_PASSWORD for robust-server, or configure the credentials in your client. `robust-server user ls` lists users.',
  },
  USER_UNKNOWN: {
    means: 'The user does not exist.',
    todo: '`robust-server user ls` lists the users.',
  },
  USER_EXISTS: {
    means: 'A user with this name already exists.',
    todo: 'Choose another name, or change the existing user with `robust-server user alter`.',
  },
  USER_INVALID: {
    means: 'The user name is not valid, or the password is an unexpanded reference to a variable.',
    todo: 'Use a name of 1 to 200 characters without commas or *. The name anonymous is reserved.',
  },
  QUOTA_INVALID: {
    means: 'A quota is not valid.',
    todo: 'Use limits greater than 0, and omit those that should not apply.',
  },
  RULE_INVALID: {
    means: 'An access rule is not valid. The message says why. As a warning: a stored rule can never match.',
    todo: 'Correct the rule; `robust-server acl add --help` shows examples. `acl ls` points out invalid stored rules, and `acl delete` removes them.',
  },
  TENANT_UNKNOWN: {
    means: 'There is no such tenant. Only `default` exists so far.',
    todo: 'Use the tenant `default`.',
  },
  NOT_AUTHORIZED: { means: 'The client lacks the permission.', todo: 'Ask an operator for it.' },
};
