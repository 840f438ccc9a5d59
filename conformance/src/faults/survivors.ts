import { SeededRandom, type Survivors } from '@robustmq/core/internal/testing';

export interface PowerCut {
  /** Describes what the power cut leaves, for failure messages. */
  readonly name: string;
  readonly survives: Survivors;
}

/** What a killed process leaves: the kernel writes the rest later. */
export const keepEverything: PowerCut = {
  name: 'everything that was written',
  survives: { names: (count) => count, sector: () => true, resized: () => true },
};

export const keepOnlySynced: PowerCut = {
  name: 'only what was synced',
  survives: { names: () => 0, sector: () => false, resized: () => false },
};

/** Catches a file that was renamed before it was synced. */
export const keepDirectoryEntries: PowerCut = {
  name: 'all directory entries, but only the synced file data',
  survives: { names: (count) => count, sector: () => false, resized: () => true },
};

/** Catches a file that was synced while its directory was not. */
export const keepFileData: PowerCut = {
  name: 'all file data, but only the synced directory entries',
  survives: { names: () => 0, sector: () => true, resized: () => true },
};

/** Simulates a disk that reorders writes. */
export function keepNewestWrite(write: number): PowerCut {
  return {
    name: 'the newest write, but no earlier unsynced writes',
    survives: { names: (count) => count, sector: (op) => op === write, resized: () => false },
  };
}

export function everyOtherSector(odd: 0 | 1): PowerCut {
  return {
    name: `only the ${odd === 1 ? 'odd' : 'even'} sectors of the unsynced writes`,
    survives: { names: (count) => count, sector: (_, sector) => sector % 2 === odd, resized: () => true },
  };
}

/** Each write survives completely, not at all or in some of its sectors. Some of the directory entries survive. */
export function keepRandomParts(seed: number): PowerCut {
  const draw = (a: number, b: number): number => {
    const random = new SeededRandom(
      Math.imul(seed, 0x9e3779b1) ^ Math.imul(a + 1, 0x85ebca6b) ^ Math.imul(b + 1, 0xc2b2ae35),
    );
    random.next();
    return random.next();
  };
  return {
    name: `what seed ${seed} picks`,
    survives: {
      names: (count, directory) => Math.floor(draw(directory, count) * (count + 1)),
      sector: (op, sector) => {
        const share = draw(op, -1);
        return share < 0.25 || (share < 0.75 && draw(op, sector) < 0.5);
      },
      resized: (op) => draw(op, -2) < 0.5,
    },
  };
}
