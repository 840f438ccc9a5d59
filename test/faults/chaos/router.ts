import { setTimeout as sleep } from 'node:timers/promises';
import type { ClusterNodes } from '../../support/cluster-nodes.ts';
import { KafkaWire } from '../../support/kafka-wire.ts';
import type { History } from '../crash/history.ts';
import type { IdempotentLoad } from '../crash/idempotent-load.ts';

const POLL_MS = 200;
const METADATA_TIMEOUT_MS = 1000;
/**
 * A producer leaves a former owner only after this long without an acknowledgement, so that the history still records
 * any acknowledgement that the former owner wrongly sends.
 */
const STALL_MS = 500;

interface Connection {
  readonly producer: IdempotentLoad;
  readonly node: number;
  acknowledged: number;
  idleSince: number;
}

/**
 * Chooses the nodes for the clients of one topic, so that a measured outage is the cluster's and not a series of client
 * timeouts. It polls Kafka's Metadata on every node. Producers go to the owner that most nodes name, and MQTT clients
 * skip nodes that do not answer.
 */
export class Router {
  ownerChanges = 0;
  readonly #nodes: ClusterNodes;
  readonly #history: History;
  readonly #topic: string;
  /** The owner of each partition according to each node that answers. */
  readonly #views = new Map<number, readonly number[]>();
  readonly #polled = new Set<number>();
  /** By partition: the last owner that more nodes named than any other. */
  readonly #owners = new Map<number, number>();
  readonly #connections = new Map<number, Connection>();
  readonly #timer = setInterval(() => this.#tick(), POLL_MS);
  #turn = 0;
  #isClosed = false;

  constructor(nodes: ClusterNodes, history: History, topic: string) {
    this.#nodes = nodes;
    this.#history = history;
    this.#topic = topic;
  }

  /** Returns the port that the partition's producer should connect to next. */
  kafkaPort(partition: number, producer: IdempotentLoad): number {
    const reported = this.#mostReportedOwners(partition);
    const choices = reported.length > 0 ? reported : this.#responsive();
    const previous = this.#connections.get(partition)?.node ?? 0;
    const node = choices[(choices.indexOf(previous) + 1) % choices.length] ?? 1;
    const acknowledged = this.#history.acknowledgedEnd(producer.name);
    this.#connections.set(partition, { producer, node, acknowledged, idleSince: performance.now() });
    return this.#nodes.portsOf(node).kafka;
  }

  /** Returns a function for one MQTT client, which gives the port of the next responsive node on each call. */
  mqttPorts(): () => number {
    let turn = this.#turn++;
    return () => {
      const choices = this.#responsive();
      return this.#nodes.portsOf(choices[turn++ % choices.length] ?? 1).mqtt;
    };
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#timer);
  }

  #tick(): void {
    for (const id of this.#nodes.brokers) if (!this.#polled.has(id)) void this.#poll(id);
    for (const [partition, connection] of this.#connections) {
      const acknowledged = this.#history.acknowledgedEnd(connection.producer.name);
      if (acknowledged > connection.acknowledged) connection.idleSince = performance.now();
      connection.acknowledged = acknowledged;
      const [owner, ...tied] = this.#mostReportedOwners(partition);
      if (owner === undefined || tied.length > 0) continue;
      if (owner !== (this.#owners.get(partition) ?? owner)) this.ownerChanges++;
      this.#owners.set(partition, owner);
      if (owner !== connection.node && performance.now() - connection.idleSince > STALL_MS)
        connection.producer.reconnect();
    }
  }

  async #poll(id: number): Promise<void> {
    this.#polled.add(id);
    let wire: KafkaWire | undefined;
    try {
      wire = await KafkaWire.open(this.#nodes.portsOf(id).kafka, METADATA_TIMEOUT_MS);
      while (!this.#isClosed) {
        this.#views.set(id, await wire.leaders(this.#topic));
        await sleep(POLL_MS);
      }
    } catch {
      // The node is down or too slow. The next tick tries again.
    }
    wire?.close();
    this.#views.delete(id);
    this.#polled.delete(id);
  }

  #mostReportedOwners(partition: number): number[] {
    const reported = [...this.#views.values()].map((owners) => owners[partition]);
    const votes = (id: number): number => reported.filter((owner) => owner === id).length;
    const maxVotes = Math.max(1, ...this.#nodes.brokers.map(votes));
    return this.#nodes.brokers.filter((id) => votes(id) === maxVotes);
  }

  #responsive(): readonly number[] {
    const ids = this.#nodes.brokers.filter((id) => this.#views.has(id));
    return ids.length > 0 ? ids : this.#nodes.brokers;
  }
}
