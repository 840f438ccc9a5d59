/**
 * The built-in routes of the first release in which plug-ins had routes. Never add to these lists: a plug-in may
 * already have any other route.
 */

export interface Pattern {
  readonly method: string;
  /** A segment in braces matches any segment. */
  readonly path: string;
}

export const RESERVED_ADMIN_ROUTES: readonly Pattern[] = patterns('/api/v1/', {
  GET: `archive clients clock cluster cluster/rules dead-letters dead-letters/{} dead-letters/{}/{} engines
    events groups groups/{} later queues queues/{} quotas rules rules/explain sessions topic-settings topics
    topics/{} topics/{}/newest topics/{}/records topics/{}/search topics/{}/value usage users`,
  POST: `clock/accept cluster/balance cluster/leader cluster/move cluster/nodes/{}/drain cluster/nodes/{}/remove
    cluster/rules/apply dead-letters/{}/drop dead-letters/{}/retry groups/{}/reset queues/{}/receive
    queues/{}/reset queues/{}/settle rules snapshots topics topics/{}/later topics/{}/records
    topics/{}/recover`,
  PATCH: `queues/{} topics/{}`,
  DELETE: `clients/{} cluster/nodes/{}/drain groups/{} queues/{} rules topics/{} topics/{}/later/{} users/{}`,
  PUT: `quotas users/{}`,
});

/** Those of the AMQP broker. */
export const RESERVED_BROKER_ROUTES: readonly Pattern[] = patterns('/api/', {
  GET: `aliveness-test/{} bindings bindings/{} bindings/{}/e/{}/e/{} bindings/{}/e/{}/e/{}/{}
    bindings/{}/e/{}/q/{} bindings/{}/e/{}/q/{}/{} connections connections/{} definitions definitions/{}
    exchanges exchanges/{} exchanges/{}/{} exchanges/{}/{}/bindings/destination
    exchanges/{}/{}/bindings/source overview queues queues/{} queues/{}/{} queues/{}/{}/bindings vhosts
    vhosts/{} whoami`,
  PUT: `exchanges/{}/{} queues/{}/{} vhosts/{}`,
  DELETE: `bindings/{}/e/{}/e/{}/{} bindings/{}/e/{}/q/{}/{} connections/{} exchanges/{}/{} queues/{}/{}
    queues/{}/{}/contents vhosts/{}`,
  POST: `bindings/{}/e/{}/e/{} bindings/{}/e/{}/q/{} definitions definitions/{} exchanges/{}/{}/publish
    queues/{}/{}/get`,
});

function patterns(prefix: string, pathsByMethod: Readonly<Record<string, string>>): Pattern[] {
  return Object.entries(pathsByMethod).flatMap(([method, paths]) =>
    paths.split(/\s+/).map((path) => ({ method, path: prefix + path })),
  );
}
