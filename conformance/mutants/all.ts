import { readdirSync } from 'node:fs';
import type { Mutant } from './mutant.ts';

export interface FoundMutant extends Mutant {
  /** For example, `engine/drops-middle-batch-of-append`. */
  readonly file: string;
  /** The URL that a child process imports. Its default export is the engine definition. */
  readonly module: string;
}

/** Loads all mutants, one per file. */
export async function allMutants(): Promise<FoundMutant[]> {
  const found: FoundMutant[] = [];
  for (const folder of ['engine', 'shard'])
    for (const name of readdirSync(new URL(`./${folder}`, import.meta.url)).sort()) {
      const module = new URL(`./${folder}/${name}`, import.meta.url).href;
      // every file in these folders exports `mutant`
      const { mutant } = (await import(module)) as { readonly mutant: Mutant };
      found.push({ ...mutant, module, file: `${folder}/${name.replace(/\.ts$/, '')}` });
    }
  return found;
}
