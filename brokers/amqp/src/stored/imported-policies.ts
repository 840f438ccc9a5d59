/** Before policies were stored, an import copied their definitions into the queues and exchanges that they matched. */
import { type Json, tableToJson } from '../management/json.ts';
import type { KnownExchange, KnownQueue } from '../topology/catalog.ts';
import { digestOf } from '../topology/entries.ts';
import { comparableTable } from '../topology/fields.ts';
import { definitionFrom } from '../topology/policies/definition.ts';
import { patternFor } from '../topology/policies/pattern.ts';

/** Builds policies that give the same names the arguments that such an import gave them. */
export function importedAsPolicies(targets: readonly (KnownQueue | KnownExchange)[]): Json[] {
  const groups = new Map<string, { readonly json: Json; readonly names: string[] }>();
  for (const target of targets) {
    const { kind, name, imported, applied } = target;
    if (imported.size === 0 || applied.regular.policy !== undefined) continue;
    const vhost = target.kind === 'queue' ? target.identity.vhost : target.vhost;
    const id = digestOf([vhost, kind, comparableTable(imported)]);
    const definition = tableToJson(definitionFrom(imported));
    const json = { vhost, name: `imported-${id}`, 'apply-to': `${kind}s`, priority: 0, definition };
    const group = groups.get(id) ?? { json, names: [] as string[] };
    groups.set(id, group);
    group.names.push(name);
  }
  return [...groups.values()].map(({ json, names }) => ({ ...json, pattern: patternFor(names) }));
}
