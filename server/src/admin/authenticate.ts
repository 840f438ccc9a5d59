import {
  type Access,
  isUnexpandedPassword,
  rulesOutdated,
  UNEXPANDED_PASSWORD,
  usersNotLoaded,
} from '@robustmq/broker-common/internal/access';
import { certifiedName } from '@robustmq/broker-common/internal/net';
import { type Principal, RobustError } from '@robustmq/core';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { ICEBERG } from '../features/tables/paths.ts';
import type { Permission } from './allow.ts';
import type { BrowserGuard } from './browser-guard.ts';
import { CLUSTER } from './paths.ts';

declare module 'fastify' {
  interface FastifyInstance {
    access: Access;
  }
  interface FastifyRequest {
    /** The authenticated client. Undefined only on routes that need no login. */
    client: Principal | undefined;
    /** The permissions that `allow` has granted to this request so far. */
    granted: Permission[];
  }
  interface FastifyContextConfig {
    /** The route needs no authentication. */
    readonly isPublic?: boolean;
    /** The route responds to everyone, and `client` is set if the caller is authenticated. */
    readonly isLoginOptional?: boolean;
    /** As over AMQP, guest/guest (the default of RabbitMQ's tools) is anonymous unless a user `guest` exists. */
    readonly isGuestAnonymous?: boolean;
  }
}

const GUEST = 'guest';
const STATUS_ROUTES: readonly (string | undefined)[] = ['/', '/status.json', '/metrics', CLUSTER];

/** Authenticates each request by HTTP basic or bearer authorization, or by the client certificate. */
export function authenticateClients(app: FastifyInstance, access: Access, guard: BrowserGuard): void {
  app.decorate('access', access);
  app.decorateRequest('client', undefined);
  app.decorateRequest('granted');
  // anonymity is decided by the principal, not by the Authorization header, which a node without users ignores
  const refusalOf = (request: FastifyRequest, { name, role }: Principal): RobustError | undefined =>
    name === 'anonymous' && role === undefined ? guard.anonymousRefusal(request) : undefined;
  app.addHook('onRequest', async (request, reply) => {
    request.granted = [];
    const early = guard.refusal(request);
    if (early !== undefined) throw early;
    const { isPublic, isLoginOptional, isGuestAnonymous } = request.routeOptions.config;
    if (isPublic === true) return;
    // a connection that was reset has no address, and a rule that denies its host must not be skipped
    if (request.ip === undefined) throw new RobustError('NOT_AUTHENTICATED', "the client's address is unknown");
    const authorization = authorizationOf(request);
    const credentials = credentialsIn(authorization);
    const connection = { protocol: 'admin', host: request.ip, ...certificateOf(request) };
    const isGuest = credentials.user === GUEST && credentials.password === GUEST && !access.hasUser(GUEST);
    const login = { ...connection, ...credentials };
    if (isLoginOptional === true) {
      // a probe without credentials is not a failed login
      const client = authorization === undefined ? access.unnamed(login) : await access.login(login);
      if (client !== undefined && refusalOf(request, client) === undefined) request.client = client;
      return;
    }
    const store = access.store;
    if (!(request.method === 'GET' && STATUS_ROUTES.includes(request.routeOptions.url))) {
      if (store.isOutdated) throw rulesOutdated();
      if (!store.isLoaded && access.anonymous !== 'admin') throw usersNotLoaded();
    }
    const client = await access.login(isGuest && isGuestAnonymous === true ? connection : { ...login, canRetry: true });
    if (client === undefined) throw authenticationError(request, reply);
    const refusal = refusalOf(request, client);
    if (refusal !== undefined) throw refusal;
    request.client = client;
  });
}

/** PyIceberg sends `Bearer None` when it has no credentials. */
function authorizationOf({ url, headers: { authorization } }: FastifyRequest): string | undefined {
  return authorization === 'Bearer None' && url.startsWith(`${ICEBERG}/`) ? undefined : authorization;
}

function credentialsIn(header: string | undefined): { user?: string; password?: string; token?: string } {
  const [, scheme = '', value = ''] = /^(\S+) +(\S+)$/.exec(header ?? '') ?? [];
  if (scheme.toLowerCase() === 'bearer') return { token: value };
  if (scheme.toLowerCase() !== 'basic') return {};
  const text = Buffer.from(value, 'base64').toString();
  const colon = text.indexOf(':');
  return colon < 0 ? { user: text } : { user: text.slice(0, colon), password: text.slice(colon + 1) };
}

function certificateOf({ socket }: FastifyRequest): { certificate?: string } {
  const name = certifiedName(socket);
  return name === undefined ? {} : { certificate: name };
}

function authenticationError(request: FastifyRequest, reply: FastifyReply): RobustError {
  reply.header('www-authenticate', 'Basic realm="RobustMQ", charset="UTF-8"');
  const { user = '', password = '', token } = credentialsIn(authorizationOf(request));
  if (isUnexpandedPassword(user, password))
    return new RobustError('NOT_AUTHENTICATED', UNEXPANDED_PASSWORD, {
      hint: 'If it was the password of admin, restart one node with access.adminPassword set, and log in with that',
    });
  if (token !== undefined)
    return new RobustError('NOT_AUTHENTICATED', 'the token was rejected', {
      hint: 'It may have expired. If access.tokens is configured, the node logs the reason',
    });
  const hasCredentials = authorizationOf(request) !== undefined;
  return new RobustError(
    'NOT_AUTHENTICATED',
    hasCredentials ? 'wrong user name or password' : 'this node requires authentication',
    {
      hint: 'Send a user name and password; robust-server reads them from ROBUST_USER and ROBUST_PASSWORD',
    },
  );
}
