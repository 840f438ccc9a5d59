import type { LinkedFile } from './conflicts.ts';
import { scopeOf } from './link.ts';

export function protobufOutline({ file, messages }: LinkedFile): string[] {
  const lines = [`${scopeOf(file)}.${file.messageType[0]?.name}`];
  const described = new Set<unknown>();
  for (const [message, { descriptor, enums, isProto3 }] of messages) {
    lines.push(`${message} ${isProto3} ${descriptor.options?.mapEntry}`);
    for (const { number, name, label, type, typeName, oneofIndex } of descriptor.field) {
      lines.push(`${message} ${number} ${name} ${label} ${type} ${typeName} ${oneofIndex}`);
      if (described.has(typeName)) continue;
      described.add(typeName);
      for (const symbol of enums.get(number)?.value ?? []) lines.push(`${typeName} ${symbol.name}=${symbol.number}`);
    }
  }
  return lines;
}
