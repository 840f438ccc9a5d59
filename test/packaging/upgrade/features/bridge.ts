import assert from 'node:assert/strict';
import { bridgesSetting } from '../../../support/bridge-site.ts';
import { scriptedBroker } from '../../../support/scripted-mqtt-broker.ts';
import { until } from '../../../support/wait.ts';
import { type Feature, LOADED_TOPIC, type Stage } from './feature.ts';

type Hub = Awaited<ReturnType<typeof scriptedBroker>>;

/** A bridge sends the loaded topic to another broker. With QoS 1 it may repeat a message, but must not miss one. */
export class Bridge implements Feature {
  /** The settings that the nodes need. */
  readonly sets: readonly string[];
  readonly #hub: Hub;

  private constructor(hub: Hub) {
    this.#hub = hub;
    const topics = [{ pattern: LOADED_TOPIC, direction: 'out' }];
    this.sets = [bridgesSetting([{ name: 'hub', address: hub.address, topics }])];
  }

  static async open(): Promise<Bridge> {
    return new Bridge(await scriptedBroker());
  }

  /** The load must start only after this, because a new bridge starts at the end of the log. */
  async connected(): Promise<void> {
    await until('the bridge to connect', () => this.#hub.received('connect').length > 0);
  }

  async check({ log }: Stage): Promise<void> {
    const wanted = log.flat().map(String);
    await until('the bridge to deliver the log', () => {
      const delivered = new Set(this.#hub.accepted);
      const missing = wanted.filter((value) => !delivered.has(value));
      return missing.length === 0 || `${missing.length} are missing, such as ${missing[0]?.slice(0, 40)}`;
    });
  }

  async finish(stage: Stage): Promise<string> {
    await this.check(stage);
    const { accepted } = this.#hub;
    const delivered = new Set(accepted);
    assert.ok(delivered.isSubsetOf(new Set(stage.log.flat().map(String))), 'the bridge sent a message not in the log');
    const connections = this.#hub.received('connect').length;
    return `the bridge delivered ${delivered.size} messages over ${connections} connections, and repeated ${accepted.length - delivered.size}`;
  }

  close(): void {
    this.#hub.close();
  }
}
