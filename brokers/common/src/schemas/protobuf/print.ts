/**
 * Prints a linked descriptor as a .proto file. This is also the normal form: a text and its descriptor print the same.
 */
import {
  type EnumDescriptor,
  type FieldDescriptor,
  type FileDescriptor,
  LABEL,
  type MessageDescriptor,
  oneofOf,
  typeOf,
} from './descriptor.ts';
import { scopeOf } from './link.ts';

export function printProto(file: FileDescriptor): string {
  const isProto3 = file.syntax === 'proto3';
  const imports = file.dependency.map(
    (name, index) => `import ${file.publicDependency.includes(index) ? 'public ' : ''}${JSON.stringify(name)};`,
  );
  return [
    `syntax = "${isProto3 ? 'proto3' : 'proto2'}";`,
    ...(file.package ? [`package ${file.package};`] : []),
    ...imports.toSorted(),
    '',
    ...file.messageType.flatMap((message) => messageLines(message, scopeOf(file), isProto3)),
    ...file.enumType.flatMap(enumLines),
    '',
  ].join('\n');
}

function messageLines(message: MessageDescriptor, scope: string, isProto3: boolean): string[] {
  const full = `${scope}.${message.name}`;
  const isEntry = ({ options }: MessageDescriptor): boolean => options?.mapEntry === true;
  const entries = new Map(message.nestedType.filter(isEntry).map((entry) => [`${full}.${entry.name}`, entry]));
  const lineOf = (field: FieldDescriptor): string => {
    const entry = entries.get(typeOf(field));
    const rest = `${field.name} = ${field.number}${defaultOf(field)};`;
    if (entry !== undefined) return `map<${entry.field.map(typeOf).join(', ')}> ${rest}`;
    if (oneofOf(message, field) !== undefined) return `${typeOf(field)} ${rest}`;
    const optional = isProto3 && field.proto3Optional !== true ? '' : 'optional ';
    const label =
      field.label === LABEL.repeated ? 'repeated ' : field.label === LABEL.required ? 'required ' : optional;
    return `${label}${typeOf(field)} ${rest}`;
  };
  const byOneof = new Map<string | undefined, string[]>([[undefined, []]]);
  for (const field of message.field.toSorted((a, b) => a.number - b.number)) {
    const oneof = oneofOf(message, field);
    if (byOneof.get(oneof)?.push(lineOf(field)) === undefined) byOneof.set(oneof, [lineOf(field)]);
  }
  return block(`message ${message.name}`, [
    ...[...byOneof].flatMap(([oneof, lines]) => (oneof === undefined ? lines : block(`oneof ${oneof}`, lines))),
    ...message.extensionRange.map(({ start, end }) => `extensions ${start} to ${end - 1};`),
    ...message.nestedType.flatMap((nested) => (isEntry(nested) ? [] : messageLines(nested, full, isProto3))),
    ...message.enumType.flatMap(enumLines),
  ]);
}

function enumLines({ name, value, options }: EnumDescriptor): string[] {
  return block(`enum ${name}`, [
    ...(options?.allowAlias === true ? ['option allow_alias = true;'] : []),
    ...value.map((symbol) => `${symbol.name} = ${symbol.number ?? 0};`),
  ]);
}

function defaultOf(field: FieldDescriptor): string {
  const { defaultValue: value } = field;
  if (value === undefined) return '';
  return ` [default = ${['string', 'bytes'].includes(typeOf(field)) ? JSON.stringify(value) : value}]`;
}

function block(head: string, lines: readonly string[]): string[] {
  return [`${head} {`, ...lines.map((line) => `  ${line}`), '}'];
}
