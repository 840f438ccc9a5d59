/**
 * Finds what a reader would lose or misread in a writer's messages. Fields are matched by number, so their names may
 * change.
 */
import { type FieldDescriptor, type FileDescriptor, LABEL, oneofOf, TYPES, typeOf } from './descriptor.ts';
import { type LinkedMessage, type Messages, scopeOf } from './link.ts';

export interface LinkedFile {
  readonly file: FileDescriptor;
  readonly messages: Messages;
}

/** Groups of wire-compatible types. */
const WIRE_COMPATIBLE: readonly (readonly string[])[] = [
  ['int32', 'uint32', 'int64', 'uint64', 'bool', 'enum'],
  ['sint32', 'sint64'],
  ['fixed32', 'sfixed32'],
  ['fixed64', 'sfixed64'],
  ['string', 'bytes'],
];

export function protobufConflicts(reader: LinkedFile, writer: LinkedFile): string[] {
  const [from, to] = [scopeOf(writer.file), scopeOf(reader.file)];
  if (from !== to) return [`the writer's package is "${from.slice(1)}", the reader's "${to.slice(1)}"`];
  const conflicts: string[] = [];
  // the pairs of messages to compare; the loop adds all nested and referenced messages, including those in other files
  const pairs = new Map<string, readonly [string, string]>();
  const add = (written: string, read = written): unknown => pairs.set(`${written} ${read}`, [written, read]);
  for (const { name } of writer.file.messageType) add(`${from}.${name}`);
  for (const [writtenName, readName] of pairs.values()) {
    const [written, read] = [writer.messages.get(writtenName), reader.messages.get(readName)];
    if (written === undefined) continue; // a built-in type, which is not compared
    if (read === undefined) {
      conflicts.push(`the reader has no message ${writtenName.slice(1)}`);
      continue;
    }
    for (const { name, options } of written.descriptor.nestedType)
      if (options?.mapEntry !== true) add(`${writtenName}.${name}`);
    const found = [...presenceConflicts(read, written), ...oneofConflicts(read, written)];
    for (const [number, field] of written.fields) {
      const other = read.fields.get(number);
      if (other === undefined) continue;
      // a map's entry type is named after its field, so the type names of two maps may differ
      const areMaps = isMap(writer, field) && isMap(reader, other);
      const conflict = areMaps ? undefined : fieldConflict(other, field);
      if (conflict !== undefined) found.push(`field ${number} (${field.name}) ${conflict}`);
      else if (kindOf(field) === 'message') add(typeOf(field), typeOf(other));
    }
    for (const conflict of found) conflicts.push(`${writtenName.slice(1)}: ${conflict}`);
  }
  return conflicts;
}

function fieldConflict(read: FieldDescriptor, written: FieldDescriptor): string | undefined {
  const [from, to] = [kindOf(written), kindOf(read)];
  const isCompatible =
    from === 'message' || to === 'message'
      ? typeOf(read) === typeOf(written)
      : from === to || WIRE_COMPATIBLE.some((types) => types.includes(from) && types.includes(to));
  if (!isCompatible) return `is written as ${typeOf(written)} and read as ${typeOf(read)}`;
  // repeated numbers are packed, and a single number is not
  const isRepeatedOnOneSide = (read.label === LABEL.repeated) !== (written.label === LABEL.repeated);
  return isRepeatedOnOneSide && !['string', 'bytes', 'message'].includes(from)
    ? 'is repeated on one side only'
    : undefined;
}

function presenceConflicts(read: LinkedMessage, written: LinkedMessage): string[] {
  const added = read.descriptor.field
    .filter(({ label, number }) => label === LABEL.required && written.fields.get(number)?.label !== LABEL.required)
    .map(({ name }) => `the reader requires ${name}, which the writer may leave out`);
  const removed = written.descriptor.field
    .filter(({ label, number }) => label === LABEL.required && !read.fields.has(number))
    .map(({ name }) => `the reader lacks the required field ${name}`);
  return [...added, ...removed];
}

function oneofConflicts(read: LinkedMessage, written: LinkedMessage): string[] {
  const conflicts: string[] = [];
  /** The reader's oneof for each of the writer's: one that shares a field with it, else the one of the same name. */
  const successors = new Map(
    read.descriptor.field.map((field) => oneofOf(read.descriptor, field)).map((name) => [name, name]),
  );
  /** For each of the reader's oneofs, the writer's oneofs or standalone fields that its fields come from. */
  const origins = new Map<string, Set<string | number>>();
  for (const [number, field] of written.fields) {
    const other = read.fields.get(number);
    const [from, to] = [oneofOf(written.descriptor, field), other && oneofOf(read.descriptor, other)];
    if (to === undefined) continue;
    origins.set(to, (origins.get(to) ?? new Set()).add(from ?? number));
    if (from !== undefined) successors.set(from, to);
  }
  for (const [number, field] of written.fields) {
    const successor = successors.get(oneofOf(written.descriptor, field));
    if (successor !== undefined && !read.fields.has(number))
      conflicts.push(`the reader's oneof ${successor} lacks ${field.name}`);
  }
  for (const [oneof, from] of origins)
    if (from.size > 1) conflicts.push(`the writer may set several fields of the reader's oneof ${oneof}`);
  return conflicts;
}

function isMap({ messages }: LinkedFile, field: FieldDescriptor): boolean {
  return messages.get(typeOf(field))?.descriptor.options?.mapEntry === true;
}

function kindOf({ type = 0 }: FieldDescriptor): string {
  return TYPES[type] ?? '';
}
