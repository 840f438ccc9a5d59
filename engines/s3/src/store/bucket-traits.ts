import { createHash } from 'node:crypto';
import { StoreError } from '@robustmq/engine-objects';

/** Properties of a bucket, learned from its responses. */
export class BucketTraits {
  #wantsMd5 = false;
  #keepsVersions = false;

  /** Whether deleted objects remain as old versions, which are still billed. */
  get keepsVersions(): boolean {
    return this.#keepsVersions;
  }

  /**
   * Records the version id of an object that was read, or of a delete marker. The id `null` belongs to an object from
   * before versioning was enabled. The id of a put proves nothing: Cloudflare R2 sends one, and has no versioning.
   */
  noteVersion(version: string | undefined): void {
    if (version !== undefined && version !== 'null') this.#keepsVersions = true;
  }

  /**
   * Sends a body. A bucket with Object Lock rejects bodies without a checksum, and after the first such error every
   * body gets one. It is not sent by default, because the MD5 takes longer than all other processing of the body.
   */
  async send<T>(body: Uint8Array, run: (md5: string | undefined) => Promise<T>): Promise<T> {
    if (!this.#wantsMd5) {
      try {
        return await run(undefined);
      } catch (error) {
        if (!asksForMd5(error)) throw error;
        this.#wantsMd5 = true;
      }
    }
    return await run(createHash('md5').update(body).digest('base64'));
  }
}

/** MinIO has an error code for this, but S3 only mentions it in the message. */
function asksForMd5(error: unknown): boolean {
  return (
    error instanceof StoreError &&
    error.status === 400 &&
    (error.code === 'MissingContentMD5' || /content-md5/i.test(error.message))
  );
}
