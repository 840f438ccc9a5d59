/** Checks the compatibility of two Avro schemas by the "Schema Resolution" rules of Avro's specification. */
import type { AvroType, NamedType } from './types.ts';

/** The types to which a writer's primitive can be promoted. */
const PROMOTIONS: Readonly<Record<string, readonly string[]>> = {
  int: ['long', 'float', 'double'],
  long: ['float', 'double'],
  float: ['double'],
  string: ['bytes'],
  bytes: ['string'],
};

export function avroConflicts(readerRoot: AvroType, writerRoot: AvroType): string[] {
  const conflicts: string[] = [];
  const seen = new Map<AvroType, Set<AvroType>>();
  compare(readerRoot, writerRoot, '');
  return conflicts;

  function compare(reader: AvroType, writer: AvroType, path: string): void {
    const report = (what: string): unknown => conflicts.push(path === '' ? what : `${path}: ${what}`);
    if (writer.kind === 'union') {
      for (const branch of writer.branches) compare(reader, branch, path);
      return;
    }
    const branches = reader.kind === 'union' ? reader.branches : [reader];
    const read =
      branches.find((branch) => nameOf(branch) === nameOf(writer) && matches(branch, writer)) ??
      branches.find((branch) => matches(branch, writer));
    if (read === undefined)
      report(`the writer's ${nameOf(writer)} can't be read as ${branches.map(nameOf).join(' or ')}`);
    else if ('of' in read && 'of' in writer) compare(read.of, writer.of, `${path}[]`);
    else if (read.kind === 'fixed' && writer.kind === 'fixed') {
      if (read.size !== writer.size) report(`the writer has ${writer.size} bytes, the reader ${read.size}`);
    } else if (read.kind === 'enum' && writer.kind === 'enum') {
      const known = new Set(read.symbols);
      const unknown = writer.symbols.filter((symbol) => !known.has(symbol));
      if (unknown.length > 0 && !read.hasDefault)
        report(`the reader's enum lacks ${unknown.join(', ')}, and a default`);
    } else if (read.kind === 'record' && writer.kind === 'record') {
      const compared = seen.get(read) ?? new Set();
      if (compared.has(writer)) return;
      seen.set(read, compared.add(writer));
      const written = new Map(writer.fields.map((field) => [field.name, field]));
      for (const { name, aliases, type, hasDefault } of read.fields) {
        const field = [name, ...aliases].map((one) => written.get(one)).find((found) => found !== undefined);
        if (field !== undefined) compare(type, field.type, path === '' ? name : `${path}.${name}`);
        else if (!hasDefault) report(`the reader's field ${name} has no default, and the writer does not have it`);
      }
    }
  }
}

function matches(reader: AvroType, writer: AvroType): boolean {
  if (reader.kind !== writer.kind) return PROMOTIONS[writer.kind]?.includes(reader.kind) === true;
  if (!('name' in reader && 'name' in writer)) return true;
  return unqualified(reader) === unqualified(writer) || reader.aliases.includes(writer.name);
}

function unqualified({ name }: NamedType): string {
  return name.slice(name.lastIndexOf('.') + 1);
}

function nameOf(type: AvroType): string {
  return 'name' in type ? type.name : type.kind;
}
