import { type Config, type ConfigIssue, dotted, type Path } from '@robustmq/core/internal/config';

export function issueAt({ draft }: Config, path: Path, message: string, hint: string | undefined): ConfigIssue {
  return { code: 'CONFIG_VALUE', origin: draft.origin(path), path: dotted(path), message, ...(hint && { hint }) };
}
