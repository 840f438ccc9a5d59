/** The routes of the admin port. It refuses a plug-in's route that would share requests with another route. */
import { type Broker, type HttpRoute, RobustError } from '@robustmq/core';

const REACHABLE_PATH = /^\/api(\/[^/?#]+)+$/;

interface Pattern {
  readonly method: string;
  /** A segment in braces matches any segment. */
  readonly path: string;
}

interface Owned<Route> {
  readonly route: Route;
  /** Undefined for a built-in route. */
  readonly plugIn: string | undefined;
}

export class RouteTable {
  /** The routes of the Admin API itself. */
  readonly admin: Pattern[] = [];
  readonly #brokers: { readonly running: Broker; readonly plugIn: string | undefined }[] = [];

  /**
   * Instances of the same built-in broker have the same routes, and the first one answers.
   * @throws PLUGIN_NAME_CLASH, PLUGIN_INVALID
   */
  add(running: Broker, plugIn: string | undefined): void {
    const known = [...this.admin.map((route) => ({ route, plugIn: undefined })), ...this.ofBrokers()];
    for (const route of running.routes ?? []) {
      if (plugIn !== undefined && !REACHABLE_PATH.test(route.path)) throw unreachableError(route, plugIn);
      const other = known.find((one) => one.plugIn !== plugIn && overlap(route, one.route));
      if (other !== undefined) throw clashError({ route, plugIn }, other);
    }
    this.#brokers.push({ running, plugIn });
  }

  find(request: Pattern): Owned<HttpRoute> | undefined {
    return this.ofBrokers().find(({ route }) => matches(route, request));
  }

  /** A broker's routes may change while it runs. */
  ofBrokers(): Owned<HttpRoute>[] {
    return this.#brokers.flatMap(({ running: { routes = [] }, plugIn }) => routes.map((route) => ({ route, plugIn })));
  }
}

function matches(route: Pattern, request: Pattern): boolean {
  return everySegment(route, request, (wanted, given) => wanted.startsWith('{') || wanted === given);
}

/** Whether some request matches both. */
function overlap(one: Pattern, other: Pattern): boolean {
  return everySegment(one, other, (a, b) => a.startsWith('{') || b.startsWith('{') || a === b);
}

function everySegment(one: Pattern, other: Pattern, fit: (a: string, b: string) => boolean): boolean {
  if (one.method !== other.method) return false;
  const [a, b] = [one.path.split('/'), other.path.split('/')];
  return a.length === b.length && a.every((segment, i) => fit(segment, b[i] ?? ''));
}

function unreachableError({ method, path }: Pattern, plugIn: string): RobustError {
  return new RobustError('PLUGIN_INVALID', `no request can reach the route ${method} ${path} of ${plugIn}`, {
    hint: 'A path begins with /api/, and has no query, empty segment or final slash',
  });
}

function clashError(added: Owned<Pattern>, known: Owned<Pattern>): RobustError {
  const describe = ({ route, plugIn }: Owned<Pattern>): string =>
    `${route.method} ${route.path} of ${plugIn ?? 'the server'}`;
  return new RobustError('PLUGIN_NAME_CLASH', `the route ${describe(added)} overlaps with ${describe(known)}`, {
    hint: 'The plug-in must use another path, which includes ctx.instance if it has several instances. Upgrade it, or remove the instance from the configuration',
  });
}
