import { codeBlocksOf } from '../../support/manual-section.ts';

/** The shell commands that follow a line `# on HOST`. */
export interface Step {
  readonly host: string;
  readonly script: string;
}

/** The configuration file of the section "Start a cluster", and the steps of each of its shell blocks. */
export function readManual(): { readonly yaml: string; readonly blocks: readonly Step[][] } {
  const [yaml, ...shell] = codeBlocksOf('reference/operations/cluster.md', 'Start a cluster');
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
