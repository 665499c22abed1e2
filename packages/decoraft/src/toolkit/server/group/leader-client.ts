import { DecoraftError, getDetail, retry } from '../../base/index.js';
import type { CallOptions, ServiceTarget } from '../../client/index.js';
import { callPeer, type Channels, type HostPorts, type PeerCall } from '../../host/index.js';
import { GROUP_METHOD, inGroup } from '../../protocol/index.js';
import { decodeValue, encodeValue, serviceId } from '../../rpc/index.js';
import { explainMissingFeature } from './missing-feature.js';

export interface LeaderClientOptions extends Pick<HostPorts, 'clock' | 'waits'> {
  readonly channels: Pick<Channels, 'channel'>;
  /** The group's own service. */
  readonly service: number;
  /** Set for calls from one group to another: see `PeerCall.isForwarded`. Lost nodes are skipped. */
  readonly forwarding?: { readonly isLost: (address: string) => boolean };
}

export interface LeaderCallOptions {
  /** Addresses to try first. Any server may name the leader in its error. */
  readonly addresses: readonly string[];
  readonly timeoutMs: number;
  /** 2 s by default. */
  readonly attemptTimeoutMs?: number;
  /** Set to call another service than the group's own. */
  readonly other?: Pick<PeerCall, 'metadata' | 'service'>;
}

/** Timeout of one attempt, and the delay before the next address. */
const ATTEMPT_TIMEOUT_MS = 2_000;
const RETRY_DELAY_MS = 100;

/** Calls the leader of a group, which this server may not have joined yet. */
export class LeaderClient {
  readonly #options: LeaderClientOptions;
  readonly #closing = new AbortController();
  /** The server that has responded to the last call. The next one goes there first. */
  #lastLeader: string | undefined;

  constructor(options: LeaderClientOptions) {
    this.#options = options;
  }

  /** Rejects all calls in progress, and all later ones, with `Cancelled`. */
  close(): void {
    this.#closing.abort(new DecoraftError('Cancelled', 'the node was closed'));
  }

  /**
   * Tries one address after the other, following hints to the leader, until the leader responds. The request
   * must be idempotent.
   *
   * @throws DecoraftError The leader's own error; `Unavailable` after the timeout, with the last reason;
   *   `Cancelled` after {@link close}.
   */
  async call(
    method: string,
    payload: Uint8Array,
    { addresses, attemptTimeoutMs = ATTEMPT_TIMEOUT_MS, other, timeoutMs }: LeaderCallOptions,
  ): Promise<Uint8Array> {
    if (addresses.length === 0)
      throw new DecoraftError('InvalidArgument', 'cannot call the leader: the list of addresses is empty');
    const { clock, forwarding, waits } = this.#options;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    /** Counts the attempts that did not follow a hint. */
    let turn = 0;
    let hint: string | undefined;
    let reason: DecoraftError | undefined;
    const attempt = async (): Promise<Uint8Array> => {
      const reachable = addresses.filter((each) => !forwarding?.isLost(each));
      const candidates = reachable.length > 0 ? reachable : addresses;
      if (this.#lastLeader !== undefined && forwarding?.isLost(this.#lastLeader))
        this.#lastLeader = undefined;
      const address = hint ?? this.#lastLeader ?? candidates[turn++ % candidates.length]!;
      this.#lastLeader = undefined;
      const leftMs = Math.max(1, deadlineMs - clock.monotonicMs());
      const response = await this.callOne(
        address,
        method,
        payload,
        Math.min(attemptTimeoutMs, leftMs),
        other,
      );
      this.#lastLeader = address;
      return response;
    };
    const getDelayMs = (thrown: unknown): number => {
      reason = DecoraftError.from(thrown);
      // A closing server has already unregistered the group's own service.
      const isClosing = reason.code === 'Unimplemented' && !other;
      if (!isClosing && !isRetryable(reason)) throw reason;
      hint = hint === undefined ? reason.leaderAddress : undefined;
      const delayMs = hint === undefined ? RETRY_DELAY_MS : 0;
      if (clock.monotonicMs() + delayMs < deadlineMs) return delayMs;
      const message = `no leader responded within ${timeoutMs} ms: ${reason.message}`;
      throw new DecoraftError('Unavailable', message, { cause: reason, mayHaveHappened: true });
    };
    return waits.during(
      `the leader to answer a request to ${method === GROUP_METHOD.joinCheck ? GROUP_METHOD.join : method}`,
      retry(attempt, { clock, signal: this.#closing.signal, getDelayMs }),
      () => reason?.message ?? `no response from ${addresses.join(', ')} yet`,
    );
  }

  /**
   * Returns a target for the generated clients of operators' services. Their calls are repeated like {@link call}.
   *
   * @param prepare Called before each call. The options of the call override `timeoutMs`, and `inGroup` the group.
   */
  createTarget(group: string, prepare: () => LeaderCallOptions | Promise<LeaderCallOptions>): ServiceTarget {
    return toServiceTarget(async ({ method, payload, service }, { metadata, timeoutMs }) => {
      const options = await prepare();
      const other = { service, metadata: { ...inGroup(group).metadata, ...metadata } };
      return this.call(method, payload, { ...options, timeoutMs: timeoutMs ?? options.timeoutMs, other });
    });
  }

  /** Calls one server once, whether it is the leader or not. Throws like `callPeer`. */
  callOne(
    address: string,
    method: string,
    payload: Uint8Array,
    timeoutMs: number,
    other?: LeaderCallOptions['other'],
  ): Promise<Uint8Array> {
    const { forwarding, service } = this.#options;
    return callPeer(this.#options, {
      address,
      service,
      method,
      payload,
      timeoutMs,
      isForwarded: forwarding !== undefined,
      signal: this.#closing.signal,
      ...other,
    });
  }
}

/** Lets generated clients send their calls through a function. Their arguments travel as plain MessagePack. */
export function toServiceTarget(
  send: (call: Pick<PeerCall, 'method' | 'payload' | 'service'>, options: CallOptions) => Promise<Uint8Array>,
): ServiceTarget {
  return {
    services: {
      async call({ args, name: method, service }, options = {}) {
        const { id, name } =
          typeof service === 'string' ? { id: serviceId(service), name: service } : service;
        try {
          return decodeValue(await send({ method, payload: encodeValue(args), service: id }, options));
        } catch (thrown) {
          throw getDetail(thrown, 'isAbsent') ? explainMissingFeature(name, thrown) : thrown;
        }
      },
      stream({ name }) {
        throw new DecoraftError('InvalidArgument', `${name} is a stream; call it through connect()`);
      },
    },
  };
}

/** Whether a retry, possibly on another server, may succeed. */
function isRetryable({ nextStep }: DecoraftError): boolean {
  return nextStep === 'ask another node' || nextStep === 'try later' || nextStep === 'may have happened';
}
