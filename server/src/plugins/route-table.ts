/**
 * Decides whether a plug-in or a built-in answers a request under /api. A plug-in's route comes before every built-in
 * route except the reserved ones.
 */
import type { Broker, HttpRoute } from '@robustmq/core';
import { BUILT_IN_ROUTE } from '../admin/paths.ts';
import { type Pattern, RESERVED_ADMIN_ROUTES, RESERVED_BROKER_ROUTES } from './reserved-routes.ts';

interface BrokerRoute {
  readonly isBuiltIn: boolean;
  readonly route: HttpRoute;
}

const MAX_NAMED_ROUTES = 20;

export class RouteTable {
  /** The routes of the Admin API itself. */
  readonly admin: Pattern[] = [];
  readonly #brokers: { readonly name: string; readonly isBuiltIn: boolean; readonly running: Broker }[] = [];
  /** The plug-ins whose routes are not known yet. */
  readonly #opening: Set<string>;

  constructor(plugIns: readonly string[] = []) {
    this.#opening = new Set(plugIns);
  }

  add(name: string, isBuiltIn: boolean, running: Broker): void {
    this.#brokers.push({ name, isBuiltIn, running });
    this.#opening.delete(name);
  }

  /** `unknown` while a plug-in that is still opening may turn out to have the route. */
  plugInRoute(request: Pattern): HttpRoute | 'unknown' | undefined {
    if (this.#opening.size === 0 && this.#brokers.every(({ isBuiltIn }) => isBuiltIn)) return undefined;
    if (!`${request.path}/`.startsWith('/api/') || RESERVED_ADMIN_ROUTES.some((one) => matches(one, request)))
      return undefined;
    // between a plug-in and a reserved route of a broker, the order of the brokers decides
    const first = this.#routes().find(
      ({ isBuiltIn, route }) => matches(route, request) && (!isBuiltIn || isReserved(route)),
    );
    if (first === undefined) return this.#opening.size > 0 ? 'unknown' : undefined;
    return first.isBuiltIn ? undefined : first.route;
  }

  builtInRoute(request: Pattern): HttpRoute | undefined {
    return this.#routes().find(({ isBuiltIn, route }) => isBuiltIn && matches(route, request))?.route;
  }

  /** The brokers' routes, without those whose requests all go to another route. */
  reachable(): HttpRoute[] {
    return this.#routes().flatMap(({ isBuiltIn, route }) =>
      (isBuiltIn ? this.isHidden(route) : this.#isHiddenByBuiltIn(route)) ? [] : route,
    );
  }

  /** Whether a plug-in gets all requests for this built-in route. */
  isHidden(route: Pattern): boolean {
    return typeof this.plugInRoute(route) === 'object';
  }

  /** One line for each plug-in that takes requests from built-in routes. */
  clashWarnings(): string[] {
    const routes = this.#routes();
    const builtIn = [...this.admin, ...routes.flatMap(({ isBuiltIn, route }) => (isBuiltIn ? route : []))];
    return this.#brokers.flatMap(({ name, isBuiltIn, running }) => {
      const takesFrom = (own: HttpRoute, other: Pattern): boolean => {
        const shared = intersection(own, other);
        const winner = shared && this.plugInRoute(shared);
        return typeof winner === 'object' && winner.path === own.path;
      };
      const taken = (isBuiltIn ? [] : (running.routes ?? [])).filter((own) =>
        builtIn.some((other) => takesFrom(own, other)),
      );
      if (taken.length === 0) return [];
      const named = taken.slice(0, MAX_NAMED_ROUTES).map(({ method, path }) => `${method} ${path}`);
      const more = taken.length > named.length ? ` and ${taken.length - named.length} more` : '';
      return `routes of the plug-in brokers.${name} overlap with built-in routes: ${named.join(', ')}${more}. The plug-in answers them. To reach the built-in route, send the header ${BUILT_IN_ROUTE.name}: ${BUILT_IN_ROUTE.value}`;
    });
  }

  #isHiddenByBuiltIn(route: HttpRoute): boolean {
    return route.path.startsWith('/api/') && this.plugInRoute(route) === undefined;
  }

  /** A broker's routes may change while it runs. */
  #routes(): BrokerRoute[] {
    return this.#brokers.flatMap(({ isBuiltIn, running: { routes = [] } }) =>
      routes.map((route) => ({ isBuiltIn, route })),
    );
  }
}

function matches(route: Pattern, request: Pattern): boolean {
  if (route.method !== request.method) return false;
  const [wanted, given] = [route.path.split('/'), request.path.split('/')];
  return wanted.length === given.length && wanted.every((part, i) => part.startsWith('{') || part === given[i]);
}

function isReserved({ method, path }: Pattern): boolean {
  const shape = path.replaceAll(/\{[^/]*/g, '{}');
  return RESERVED_BROKER_ROUTES.some((one) => one.method === method && one.path === shape);
}

/** The pattern of the requests that match both, if there are any. */
function intersection(one: Pattern, other: Pattern): Pattern | undefined {
  const parts = other.path.split('/');
  const path = one.path
    .split('/')
    .map((part, i) => (part.startsWith('{') ? (parts[i] ?? part) : part))
    .join('/');
  const shared = { method: one.method, path };
  return matches(other, shared) ? shared : undefined;
}
