import { basename, dirname } from 'node:path/posix';

/**
 * Maps object keys to HDFS paths. A NameNode keeps every directory in memory, so few are used: the first two digits of
 * the hash that starts an object's name select the directory, and the rest is flattened into the file name.
 *
 * Below `<path>/<prefix><cluster>`:
 *
 *     3f/3f2a~seg~shared~1-4-0a1b...     object 3f2a/seg/shared/1-4-0a1b...
 *     manifest/0000000000000017          object manifest/0000000000000017
 *     medium                             object medium
 *     tmp/1-4-0a1b.../...                incomplete files: the name is unchanged
 */
export class Paths {
  readonly #path: string;
  readonly #prefix: string;

  constructor(path: string, prefix: string) {
    this.#path = path;
    this.#prefix = prefix;
  }

  /** @param key `<prefix><cluster>/<name>` */
  of(key: string): string {
    const { cluster, name } = this.#split(key);
    const [first = '', ...rest] = name.split('/');
    const root = this.rootOf(cluster);
    if (rest.length === 0 || first === TMP_DIRECTORY) return `${root}/${name}`;
    if (HASH_PATTERN.test(first))
      return `${root}/${first.slice(0, DIRECTORY_DIGITS)}/${name.replaceAll('/', SLASH_SUBSTITUTE)}`;
    return `${root}/${first}/${rest.join(SLASH_SUBSTITUTE)}`;
  }

  /** Returns the path of the marker file of the cluster that an object belongs to. */
  markerOf(key: string): string {
    return `${this.rootOf(this.#split(key).cluster)}/medium`;
  }

  /** The directory of a cluster. */
  rootOf(cluster: string): string {
    return `${this.#path}/${this.#prefix}${cluster}`;
  }

  /** The parent directory of all cluster directories, and the prefix that their names share. */
  get clusters(): { readonly directory: string; readonly namePrefix: string } {
    const samplePath = `${this.#path}/${this.#prefix}x`;
    return { directory: dirname(samplePath), namePrefix: basename(samplePath).slice(0, -1) };
  }

  /**
   * @returns the prefix of all object names in this subdirectory of a cluster, or `undefined` if it holds no objects
   */
  static namePrefixIn(directory: string): string | undefined {
    if (directory === TMP_DIRECTORY) return undefined;
    return HASH_DIRECTORY_PATTERN.test(directory) ? directory : `${directory}/`;
  }

  /** Returns the name of the object stored in `file`, which is in the cluster's subdirectory `directory`. */
  static nameOf(directory: string, file: string): string {
    const name = file.replaceAll(SLASH_SUBSTITUTE, '/');
    return HASH_DIRECTORY_PATTERN.test(directory) ? name : `${directory}/${name}`;
  }

  #split(key: string): { cluster: string; name: string } {
    const rest = key.slice(this.#prefix.length);
    const slash = rest.indexOf('/');
    if (!key.startsWith(this.#prefix) || slash < 0) throw new Error(`${key} is not a key of this store`);
    return { cluster: rest.slice(0, slash), name: rest.slice(slash + 1) };
  }
}

const TMP_DIRECTORY = 'tmp';
const DIRECTORY_DIGITS = 2;
const HASH_PATTERN = /^[0-9a-f]{4}$/;
const HASH_DIRECTORY_PATTERN = /^[0-9a-f]{2}$/;
/** Replaces `/` in file names. Object names never contain it. */
const SLASH_SUBSTITUTE = '~';
