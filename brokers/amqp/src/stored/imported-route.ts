import type { FieldTable } from '../model/message.ts';
import { ALTERNATE_KEY } from '../topology/policies/definition.ts';

const EXCHANGE_ARGUMENTS = ['x-dead-letter-exchange', ALTERNATE_KEY];
const ROUTE_ARGUMENTS = [...EXCHANGE_ARGUMENTS, 'x-dead-letter-routing-key'];

/**
 * A matching policy replaces the arguments of imported-policies.ts. Their priority was not stored, and messages would
 * be discarded without their dead-letter or alternate exchange, so that stays unless the policy names another.
 */
export function withImportedRoute(ofPolicy: FieldTable, imported: FieldTable): FieldTable {
  if (imported.size === 0 || EXCHANGE_ARGUMENTS.some((name) => ofPolicy.has(name))) return ofPolicy;
  return new Map([...[...imported].filter(([name]) => ROUTE_ARGUMENTS.includes(name)), ...ofPolicy]);
}
