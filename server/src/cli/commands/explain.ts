import { didYouMean, RobustError } from '@robustmq/core/internal/cli';
import { allErrors } from '../../features/registry.ts';
import { type Command, EXIT, JSON_FLAG } from '../command.ts';
import { locatePages } from '../manual.ts';

export const explain: Command = {
  name: 'explain',
  summary: 'Explain an error code: what it means and what to do',
  operands: '[CODE]',
  flags: { json: JSON_FLAG },
  notes: ['Without CODE, lists all codes.'],
  async run({ operands, flags, io }) {
    const errors = await allErrors();
    const [code] = operands;
    const known = code === undefined ? undefined : errors[code.toUpperCase()];
    if (code !== undefined && known === undefined) {
      const hint = didYouMean(code.toUpperCase(), Object.keys(errors));
      throw new RobustError(
        'USAGE',
        `there is no error code ${JSON.stringify(code)}`,
        hint === undefined ? {} : { hint },
      );
    }
    const shown = known === undefined ? errors : { [code?.toUpperCase() ?? '']: known };
    if (flags.has('json'))
      io.out(`${JSON.stringify(shown, (key, value) => (key === 'todo' ? locatePages(value) : value))}\n`);
    else
      for (const [name, { means, todo }] of Object.entries(shown))
        io.out(`${name}\n  ${means}\n  What to do: ${locatePages(todo)}\n`);
    return EXIT.ok;
  },
};
