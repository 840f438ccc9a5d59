import { readFileSync } from 'node:fs';
import { join } from 'node:path';

/** The shell commands that follow a line `# on HOST`. */
export interface Step {
  readonly host: string;
  readonly script: string;
}

/** The configuration file of the section "Start a cluster", and the steps of each of its shell blocks. */
export function readManual(): { readonly yaml: string; readonly blocks: readonly Step[][] } {
  const page = readFileSync(join(import.meta.dirname, '../../docs/cluster.md'), 'utf8');
  const section = page.split(/^## /m).find((text) => text.startsWith('Start a cluster\n')) ?? '';
  const code = [...section.matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(([, language, text]) => ({ language, text }));
  const [yaml, ...shell] = code;
  if (yaml?.language !== 'yaml') throw new Error('the section does not begin with a YAML block');
  return { yaml: yaml.text, blocks: shell.map(({ text }) => stepsOf(text)) };
}

function stepsOf(block: string): Step[] {
  const [before, ...parts] = block.split(/^# on /m);
  if (before !== '') throw new Error(`this block does not say on which host it runs:\n${block}`);
  return parts.map((part) => {
    const [host, ...lines] = part.split('\n');
    return { host, script: lines.join('\n') };
  });
}
