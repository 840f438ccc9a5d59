import { Level } from 'level';

/** A real database with injectable disk failures. */
export class FaultyLevel extends Level<string, Uint8Array> {
  /** Fails each write, either before or after it is applied. */
  fault: 'before' | 'after' | undefined;
  opens = true;
  /** Each write waits for this promise. */
  gate: Promise<void> | undefined;
  onWrite = (): void => {};

  constructor(dir: string) {
    super(dir, { valueEncoding: 'view' });
  }

  override batch(): never {
    const batch = super.batch() as unknown as { write(options: object): Promise<void> };
    const write = batch.write.bind(batch);
    batch.write = async (options) => {
      this.onWrite();
      await this.gate;
      if (this.fault === 'before') throw new Error('no space left');
      await write(options);
      if (this.fault === 'after') throw new Error('the sync failed');
    };
    return batch as never; // abstract-level's overloads cannot be restated here
  }

  override async open(): Promise<void> {
    if (!this.opens) throw new Error('no space left');
    await super.open();
  }
}
