import { Daemon } from '../../support/servers/daemon.ts';

/** Reads a topic's committed records from the beginning with kcat, outside any group. */
export class TopicReader {
  readonly daemon: Daemon;
  /** The number of records whose value was already in the topic. */
  duplicates = 0;
  readonly #partitions = new Map<string, number>();

  static async start(kafka: string, topic: string, onValue?: (value: string) => void): Promise<TopicReader> {
    const reader = new TopicReader(kafka, topic, onValue);
    await reader.daemon.restart();
    return reader;
  }

  private constructor(kafka: string, topic: string, onValue?: (value: string) => void) {
    this.daemon = new Daemon(
      ['kcat', '-b', kafka, '-CEuq', '-t', topic, '-o', 'beginning', '-f', '%p %s\n'],
      (line) => {
        const value = line.slice(line.indexOf(' ') + 1);
        if (this.#partitions.has(value)) this.duplicates++;
        else this.#partitions.set(value, Number.parseInt(line, 10));
        onValue?.(value);
      },
    );
  }

  partitionOf(value: string): number | undefined {
    return this.#partitions.get(value);
  }
}
