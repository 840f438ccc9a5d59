import { existsSync, readdirSync } from 'node:fs';
import { basename, join } from 'node:path';
import { CreateError } from './create-error.ts';

/** In the root package, this folder has the generator and every other package. */
const SIBLINGS = join(import.meta.dirname, '../..');

/**
 * Where to install a `@robustmq` package from: its tarball in `tarballs`, or else the root package that this generator
 * is part of. Undefined means the registry.
 * @throws CreateError
 */
export function localPathOf(name: string, tarballs: string | undefined): string | undefined {
  if (tarballs !== undefined) return tarballOf(name, tarballs);
  const folder = join(SIBLINGS, basename(name));
  return basename(SIBLINGS) === 'built' && existsSync(folder) ? folder : undefined;
}

function tarballOf(name: string, folder: string): string {
  let files: string[];
  try {
    files = readdirSync(folder);
  } catch {
    throw new CreateError(`there is no folder ${folder}`);
  }
  const pattern = new RegExp(`^${name.replace('@robustmq/', 'robustmq-')}-\\d.*\\.tgz$`);
  const file = files
    .filter((each) => pattern.test(each))
    .sort()
    .at(-1);
  if (file === undefined)
    throw new CreateError(
      `there is no tarball of ${name} in ${folder}`,
      'Run npm run pack in the RobustMQ repository to build the tarballs',
    );
  return join(folder, file);
}
