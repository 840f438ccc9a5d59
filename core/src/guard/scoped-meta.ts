import type { Meta, MetaCommitResult, MetaEntry, MetaEvent, MetaMutation } from '../meta/port.ts';

/** An engine instance's own part of Meta, as passed to `EngineContext.meta` and `ArchiveReader.adopt`. */
export function metaOfInstance(meta: Meta, instance: string): Meta {
  return scopedMeta(meta, `engines/${instance}/`);
}

/** A plug-in's view of Meta: every key is prefixed with `prefix`, and no other key is reachable. */
export function scopedMeta(meta: Meta, prefix: string): Meta {
  const inner = (key: string): string => prefix + key;
  const outer = (key: string): string => key.slice(prefix.length);
  const entry = (found: MetaEntry): MetaEntry => ({ ...found, key: outer(found.key) });
  const event = (found: MetaEvent): MetaEvent => ({ ...found, key: outer(found.key) });
  const mutation = (request: MetaMutation): MetaMutation => ({
    id: request.id,
    ...(request.guards && { guards: request.guards.map((guard) => ({ ...guard, key: inner(guard.key) })) }),
    ...(request.puts && { puts: request.puts.map((put) => ({ ...put, key: inner(put.key) })) }),
    ...(request.deletes && { deletes: request.deletes.map(inner) }),
  });
  const result = (given: MetaCommitResult): MetaCommitResult =>
    given.ok ? given : { ...given, key: outer(given.key) };

  return {
    async get(key) {
      const found = await meta.get(inner(key));
      return found && entry(found);
    },
    async list(options) {
      const page = await meta.list({
        ...options,
        prefix: inner(options.prefix),
        ...(options.after === undefined ? {} : { after: inner(options.after) }),
      });
      return { ...page, entries: page.entries.map(entry) };
    },
    commit: async (request) => result(await meta.commit(mutation(request))),
    commitEach: async (request) => (await meta.commitEach(request.map(mutation))).map(result),
    async *watch(options) {
      for await (const events of meta.watch({ ...options, prefix: inner(options.prefix) })) yield events.map(event);
    },
  };
}
