import type { Meta, MetaCommitResult, MetaMutation } from '@robustmq/core';

/** A view of Meta under `brokers/NAME/`, with that prefix removed from keys. */
export function brokerMeta(meta: Meta, broker: string): Meta {
  const scope = `brokers/${broker}/`;
  const inner = <T extends { readonly key: string }>(row: T): T => ({ ...row, key: row.key.slice(scope.length) });
  const outer = <T extends { readonly key: string }>(row: T): T => ({ ...row, key: scope + row.key });
  const scoped = ({ id, guards = [], puts = [], deletes = [] }: MetaMutation): MetaMutation => ({
    id,
    guards: guards.map(outer),
    puts: puts.map(outer),
    deletes: deletes.map((key) => scope + key),
  });
  const answer = (result: MetaCommitResult): MetaCommitResult => (result.ok ? result : inner(result));
  return {
    get: async (key) => {
      const entry = await meta.get(scope + key);
      return entry && inner(entry);
    },
    list: async ({ prefix, after, ...rest }) => {
      const page = await meta.list({
        ...rest,
        prefix: scope + prefix,
        ...(after !== undefined && { after: scope + after }),
      });
      return { ...page, entries: page.entries.map(inner) };
    },
    commit: async (mutation) => answer(await meta.commit(scoped(mutation))),
    commitEach: async (mutations) => (await meta.commitEach(mutations.map(scoped))).map(answer),
    async *watch(options) {
      for await (const events of meta.watch({ ...options, prefix: scope + options.prefix })) yield events.map(inner);
    },
  };
}
