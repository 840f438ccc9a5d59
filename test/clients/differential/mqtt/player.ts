/**
 * Plays a scenario. After each step a marker is published, and every connected client waits for it, so each delivery
 * belongs to a known step. Wills and shared subscriptions are not ordered with markers: the player waits for those by
 * their payloads.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import type { IPublishPacket } from 'mqtt-packet';
import { until } from '../../../support/wait.ts';
import type { Broker, Interrupt, Transcript } from '../protocol.ts';
import { Client, markerName, type ScenarioContext } from './client.ts';
import { Events, type Link } from './link.ts';
import { connectPacket, publishPacket, subscribePacket, unsubscribePacket } from './packets.ts';
import { SharedGroup } from './shared-group.ts';
import {
  type Connect,
  isWorker,
  type Leave,
  type Publish,
  type Step,
  type Subscribe,
  type Unsubscribe,
} from './steps.ts';

/** Long enough for a one-second interval to expire even in mosquitto, which counts whole seconds. */
const EXPIRED_MS = 3100;
/** Longer than the interval at which a node stores the positions of sessions. */
const IDLE_MS = 1200;
const RESUME = { do: 'connect', version: 5, clean: false, kept: true } as const;

type Will = NonNullable<Connect['will']> & { readonly payload: string };

export async function play(steps: readonly (Step | Interrupt)[], broker: Broker): Promise<Transcript> {
  const player = new Player(broker);
  try {
    return await player.play(steps);
  } finally {
    player.close();
  }
}

class Player {
  readonly #context: ScenarioContext;
  readonly #clients = new Map<string, Client>();
  /** A client that subscribes to every topic of the scenario. */
  readonly #watcher: Client;
  readonly #group: SharedGroup;
  /** Wills that the broker has, and has not published. */
  readonly #wills = new Map<Client, Will>();
  #markers = 0;
  #wasInterrupted = false;

  constructor(broker: Broker) {
    this.#context = { broker, events: new Events(), step: -1, optional: new Set() };
    this.#watcher = this.#client('watcher');
    this.#group = new SharedGroup([this.#client('worker1'), this.#client('worker2')], this.#context);
  }

  async play(steps: readonly (Step | Interrupt)[]): Promise<Transcript> {
    await this.#connect(this.#watcher, RESUME);
    await this.#subscribe(this.#watcher, { filter: '#', qos: 1, options: { nl: false, rap: true, rh: 0 } });
    for (const [at, step] of steps.entries()) {
      // the interrupt already happened in the middle of the previous step
      if (step.do === 'interrupt' && this.#wasInterrupted) continue;
      this.#context.step = at;
      await this.#step(step, steps[at + 1]?.do === 'interrupt').catch((cause: Error) => {
        throw new Error(`step ${at}, ${JSON.stringify(step)}: ${cause.message}`);
      });
    }
    await this.#collectRemaining();
    const transcript = this.#group.transcript();
    for (const client of this.#clients.values())
      if (!isWorker(client.name))
        // when the receive window is full, our broker keeps QoS 0 messages in order, while mosquitto lets them overtake
        Object.assign(transcript, client.observations.transcript(client.name, client.name !== 'narrow'));
    return transcript;
  }

  close(): void {
    for (const { link } of this.#clients.values()) link?.socket.destroy();
  }

  async #step(step: Step | Interrupt, isInterruptNext: boolean): Promise<void> {
    if (step.do === 'interrupt') return await this.#interrupt();
    if (step.do === 'idle') return await sleep(IDLE_MS);
    const client = this.#client(step.client);
    if (step.do === 'connect') await this.#connect(client, step);
    else if (client.link === undefined) return;
    else if (step.do === 'leave') await this.#leave(client, step);
    else if (step.do === 'subscribe') await this.#subscribe(client, step);
    else if (step.do === 'unsubscribe') await this.#unsubscribe(client, step);
    else if (step.do === 'publish') await this.#publish(client, step, isInterruptNext);
    else if (step.do === 'hold') client.holds ??= step.answersTo;
    else client.release();
    await this.#syncOnMarker(client);
  }

  /** Every client reconnects to receive its pending messages, and the watcher reads the retained messages. */
  async #collectRemaining(): Promise<void> {
    this.#context.step++;
    for (const client of this.#clients.values()) {
      client.release();
      if (client.link === undefined && client.options !== undefined) await this.#connect(client, RESUME);
    }
    await this.#syncOnMarker(this.#watcher);
    this.#context.step++;
    await this.#subscribe(this.#watcher, { filter: '#', qos: 1 });
    await this.#syncOnMarker(this.#watcher);
  }

  /** Publishes a marker after everything that `actor` has sent, and waits until the clients have received it. */
  async #syncOnMarker(actor: Client): Promise<void> {
    const sender = actor.link === undefined ? this.#watcher : actor;
    const marker = ++this.#markers;
    const packet = publishPacket('', { topic: '', qos: 1 }, String(marker), sender.nextId());
    await send(linkOf(sender), { ...packet, topic: markerName(this.#context.broker) });
    await this.#group.delivered();
    await Promise.all([...this.#clients.values()].map((client) => client.settle(marker)));
    for (const client of this.#clients.values()) client.doing = undefined;
  }

  async #connect(client: Client, options: Omit<Connect, 'client'>): Promise<void> {
    const { broker, step } = this.#context;
    const will = this.#wills.get(client);
    // mosquitto 2.0.11 drops the will of a kept session that is taken over, against MQTT-3.1.2-8
    if (broker.isOriginal && will !== undefined) await this.#drop(client);
    const earlier = client.link;
    if (options.resets) earlier?.socket.resetAndDestroy();
    if (options.clean || !client.options?.kept) client.filters.clear();
    const isWillDue = will !== undefined && (!will.isDelayed || options.clean);
    const payload = `will-${client.name}-${step}`;
    client.options = options;
    client.doing = 'connect';
    const isPresent = await client.connect(connectPacket(broker.prefix, client.name, options, payload));
    client.observations.event(step, isPresent ? 'session present' : 'new session');
    if (isWillDue && !will.isDelayed && options.announces) {
      this.#group.published(will, `back${step}`);
      await send(linkOf(client), publishPacket(broker.prefix, will, `back${step}`, client.nextId()));
    }
    // our broker answers this ping only once the resumed session receives QoS 0 messages again, which include the
    // markers
    if (isPresent) await linkOf(client).request({ cmd: 'pingreq' }, 'pingresp');
    await earlier?.closed();
    if (isWillDue) await this.#awaitWill(will, will.isDelayed);
    this.#wills.delete(client);
    if (options.will === undefined) return;
    const hasProperties = options.version === 5 && options.will.hasProperties;
    this.#wills.set(client, { ...options.will, hasProperties, payload });
  }

  async #leave(client: Client, { how, expiry }: Leave): Promise<void> {
    const isVersion5 = client.options?.version === 5;
    const isDrop = how === 'drop' || (how === 'with will' && !isVersion5);
    const expires = isVersion5 && client.options?.kept ? expiry : undefined;
    const properties = expires === undefined ? {} : { sessionExpiryInterval: expires };
    if (!isDrop) client.link?.send({ cmd: 'disconnect', reasonCode: how === 'with will' ? 4 : 0, properties });
    await this.#drop(client);
    if (!client.options?.kept) client.filters.clear();
    if (expires === 1) await sleep(EXPIRED_MS);
    if (how === 'disconnect') this.#wills.delete(client);
    const will = this.#wills.get(client);
    if (will === undefined || (will.isDelayed && expires === undefined)) return;
    this.#wills.delete(client);
    await this.#awaitWill(will, will.isDelayed && expires === 0);
  }

  /** Closes its half of the connection, and waits until the broker has noticed. */
  async #drop(client: Client): Promise<void> {
    const { link } = client;
    client.detach();
    link?.socket.end();
    await link?.closed();
  }

  /**
   * `isCutShort`: the session ended during the will delay. mosquitto 2.0.11 then does not publish the will, in
   * violation of MQTT-3.1.2-8.
   */
  async #awaitWill(will: Will, isCutShort = false): Promise<void> {
    const { broker, events } = this.#context;
    const watcher = this.#watcher;
    this.#group.published(will, will.payload);
    if (broker.isOriginal && isCutShort)
      await send(linkOf(watcher), publishPacket(broker.prefix, will, will.payload, watcher.nextId()));
    await events.until(will.payload, () => watcher.seen.has(will.payload));
  }

  async #subscribe(client: Client, step: Omit<Subscribe, 'do' | 'client'>): Promise<void> {
    const filter = this.#filterOf(client, step.filter);
    const options = { nl: false, rap: false, rh: 0, ...(client.options?.version === 5 && step.options) };
    if (client.filters.has(step.filter)) {
      if (client.isStalled) await this.#drain(client);
      // mosquitto 2.0.11 keeps No Local and Retain As Published of the subscription it replaces, against MQTT-3.8.4-3
      if (this.#context.broker.isOriginal) {
        await linkOf(client).request(unsubscribePacket(filter, client.nextId()), 'unsuback');
        if (options.rh === 1) options.rh = 2;
      }
    }
    // the protocol leaves open whether a retained message is looked up now, or when the window has room
    if (client.isStalled) options.rh = 2;
    const packet = subscribePacket(filter, { ...step, options }, client.nextId());
    client.doing = 'subscribe';
    const { granted } = await linkOf(client).request(packet, 'suback');
    client.filters.set(step.filter, step.qos);
    client.observations.event(this.#context.step, `SUBACK ${granted}`);
  }

  async #unsubscribe(client: Client, { filter }: Unsubscribe): Promise<void> {
    if (client.isStalled || isWorker(client.name)) await this.#drain(client);
    const packet = unsubscribePacket(this.#filterOf(client, filter), client.nextId());
    const { granted = [] } = await linkOf(client).request(packet, 'unsuback');
    client.filters.delete(filter);
    client.observations.event(this.#context.step, `UNSUBACK ${granted}`);
  }

  /**
   * Receives all queued messages first, because the protocol does not specify what happens to them when their
   * subscription changes.
   */
  async #drain(client: Client): Promise<void> {
    this.#context.step -= 0.5;
    client.release();
    await this.#syncOnMarker(client);
    this.#context.step += 0.5;
  }

  async #publish(client: Client, step: Publish, isInterruptNext: boolean): Promise<void> {
    const { broker, optional } = this.#context;
    const id = `m${this.#context.step}`;
    const payloads = step.kind === 'burst' ? [`${id}a`, `${id}b`, `${id}c`] : [step.kind === 'empty' ? '' : id];
    const packets = payloads.map((payload) => publishPacket(broker.prefix, step, payload, client.nextId()));
    if (client.options?.usesAliases && client.options.version === 5)
      for (const [at, packet] of packets.entries())
        Object.assign(packet, { properties: { ...packet.properties, topicAlias: 1 } }, at > 0 && { topic: '' });
    if (step.kind === 'expiring' && client.options?.version === 5) {
      optional.add(id); // on a slow machine it expires before anybody gets it
      // When mosquitto 2.0.11 drops an expired message from a narrow window, the next one waits for a further publish.
      // It gets an empty message instead, which is not recorded either and has the same effect on a retained one.
      const isNarrow = [...this.#clients.values()].some(({ options }) => options?.receiveMaximum !== undefined);
      const expiring = broker.isOriginal && isNarrow ? { payload: '' } : { properties: { messageExpiryInterval: 1 } };
      await send(linkOf(client), { ...packets[0], ...expiring });
      await this.#syncOnMarker(client);
      await sleep(EXPIRED_MS);
      await this.#syncOnMarker(client);
      optional.delete(id);
      return;
    }
    for (const payload of payloads) this.#group.published(step, payload);
    if (step.isRepeated && step.kind === undefined) {
      await linkOf(client).request(packets[0], 'pubrec');
      if (isInterruptNext && client.options?.kept) {
        await this.#syncOnMarker(client);
        await this.#interrupt();
      }
      packets[0].dup = true;
    }
    await Promise.all(packets.map((packet) => send(linkOf(client), packet)));
  }

  /** Wills of the connections that a fault ends may be lost, as the manual says. */
  async #interrupt(): Promise<void> {
    const { broker, optional } = this.#context;
    this.#wasInterrupted = true;
    this.#group.interrupted();
    const connected = [...this.#clients.values()].filter(({ link }) => link !== undefined);
    const wills = [...this.#wills].filter(([client, { isDelayed }]) => connected.includes(client) && !isDelayed);
    for (const [client, { payload }] of wills) {
      optional.add(payload);
      this.#wills.delete(client);
    }
    await broker.interrupt();
    for (const { link } of connected) link?.socket.destroy();
    for (const client of connected) {
      const options = client.options ?? RESUME;
      client.detach();
      await until(`${client.name} to reconnect`, async () => {
        await this.#connect(client, { ...options, clean: !options.kept });
        return true;
      });
    }
    for (const [, will] of wills.filter(([, { retain }]) => retain))
      await send(linkOf(this.#watcher), publishPacket(broker.prefix, will, '', this.#watcher.nextId()));
    for (const client of connected) await this.#syncOnMarker(client);
  }

  #filterOf(client: Client, filter: string): string {
    const { prefix } = this.#context.broker;
    return `${isWorker(client.name) ? `$share/${prefix}/` : ''}${prefix}/${filter}`;
  }

  #client(name: string): Client {
    const client = this.#clients.get(name) ?? new Client(name, this.#context);
    this.#clients.set(name, client);
    return client;
  }
}

function linkOf({ link, name }: Client): Link {
  if (link === undefined) throw new Error(`${name} is not connected`);
  return link;
}

/** Publishes, and resolves when the acknowledgement flow for the packet's QoS is complete. */
async function send(link: Link, packet: IPublishPacket): Promise<void> {
  if (packet.qos === 0) return link.send(packet);
  const { reasonCode = 0 } = await link.request(packet, packet.qos === 1 ? 'puback' : 'pubrec');
  if (reasonCode >= 0x80) throw new Error(`PUBLISH was refused with ${reasonCode}`);
  if (packet.qos === 2) await link.request({ cmd: 'pubrel', messageId: packet.messageId }, 'pubcomp');
}
