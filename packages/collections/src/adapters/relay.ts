import { setTimeout as pause } from 'node:timers/promises';
import { type Cluster, onAbort } from 'decoraft/client';
import type { ClusterMessage, ClusterResponse } from 'socket.io-adapter';
import { ChannelsClient } from '../channels/generated/channels.client.js';
import { describeFailedCall, warn } from '../support/calls.js';
import { encodeEnvelope, type Envelope, ENVELOPE_FORMAT } from './envelope.js';

const FLUSH_TIMEOUT_MS = 2_000;
const WARNING_INTERVAL_MS = 10_000;

/** The adapter of one namespace. */
export interface Receiver {
  receive(envelope: Envelope): void;
  /** Called when messages start to arrive, also after a gap. */
  announce(): void;
}

/** Connects all namespaces of a Socket.IO server to a channel, with one subscription. */
export class Relay {
  readonly #cluster: Cluster;
  readonly #channels: ChannelsClient;
  readonly #channel: string;
  /** Prefix of warnings. */
  readonly #name: string;
  /** By namespace. Several servers in one process may share a relay. */
  readonly #receivers = new Map<string, Set<Receiver>>();
  /** Ends the subscription; `undefined` while there is no receiver. */
  #listening: AbortController | undefined;
  #isSubscribed = false;
  /** Settles with the latest command. A session applies its commands in order. */
  #lastSent: Promise<void> = Promise.resolve();
  /** Time of the latest warning of each kind. */
  readonly #warnedAtMs = new Map<string, number>();

  constructor(cluster: Cluster, machine: string, channel: string) {
    this.#cluster = cluster;
    this.#channels = new ChannelsClient(cluster, machine);
    this.#channel = channel;
    this.#name = `Socket.IO adapter on ${machine}`;
  }

  add(namespace: string, receiver: Receiver): void {
    this.#receivers.set(namespace, (this.#receivers.get(namespace) ?? new Set()).add(receiver));
    if (this.#isSubscribed) receiver.announce();
    if (this.#listening) return;
    this.#listening = new AbortController();
    this.#listen(this.#listening.signal);
  }

  delete(namespace: string, receiver: Receiver): void {
    const receivers = this.#receivers.get(namespace);
    if (receivers?.delete(receiver) && receivers.size === 0) this.#receivers.delete(namespace);
    if (this.#receivers.size > 0) return;
    this.#listening?.abort();
    this.#listening = undefined;
    this.#isSubscribed = false;
  }

  /** Sends a message at most once. Never throws: Socket.IO would discard the error. */
  send(message: ClusterMessage | ClusterResponse, to?: string): void {
    const report = (thrown: unknown): void => this.#warn('other servers may miss messages', thrown);
    try {
      this.#lastSent = this.#channels.publish(this.#channel, encodeEnvelope(message, to)).catch(report);
    } catch (thrown) {
      report(thrown);
    }
  }

  /** Waits until the messages so far are committed, but not for a cluster that is gone. */
  flush(): Promise<void> {
    return Promise.race([this.#lastSent, pause(FLUSH_TIMEOUT_MS, undefined, { ref: false })]);
  }

  /** Subscribes as soon as the cluster is reachable. */
  #listen(listening: AbortSignal): void {
    const declared = this.#cluster.declare({
      what: this.#name,
      restore: (signal) => this.#subscribe(signal),
      onEnd: (reason) => this.#reportEnd(reason),
    });
    onAbort(listening, () => declared.withdraw());
    declared.restore();
  }

  async #subscribe(signal: AbortSignal): Promise<void> {
    const stop = await this.#channels
      .with({ signal })
      .onMessage(this.#channel, (data) => this.#dispatch(data as Envelope))
      .catch((thrown: unknown) => {
        if (!signal.aborted) this.#warn('this server receives no messages yet', thrown);
        throw thrown;
      });
    stop.onGap((cause) => {
      this.#warn('this server has missed messages, and has subscribed again', cause);
      this.#announce();
    });
    void stop.ended.then((reason) => this.#reportEnd(reason));
    if (!signal.aborted) this.#announce();
  }

  #announce(): void {
    this.#isSubscribed = true;
    for (const receivers of this.#receivers.values()) for (const each of receivers) each.announce();
  }

  #reportEnd(reason: unknown): void {
    if (reason) this.#warn('this server receives no more messages; fix the cause, and restart it', reason);
  }

  #dispatch(envelope: Envelope): void {
    if (envelope?.format !== ENVELOPE_FORMAT) {
      return this.#warn('ignored a message', `it has format ${envelope?.format}; upgrade this server`);
    }
    for (const receiver of this.#receivers.get(envelope.namespace) ?? []) receiver.receive(envelope);
  }

  #warn(what: string, thrown: unknown): void {
    const nowMs = performance.now();
    if (nowMs - (this.#warnedAtMs.get(what) ?? -Infinity) < WARNING_INTERVAL_MS) return;
    this.#warnedAtMs.set(what, nowMs);
    warn(this.#cluster, `${this.#name}: ${what}: ${describeFailedCall(thrown)}`);
  }
}
