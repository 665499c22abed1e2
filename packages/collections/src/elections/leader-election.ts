import {
  type CallOptions,
  type Cluster,
  DecoraftError,
  type Subscription,
  type Unsubscribe,
} from 'decoraft/client';
import { createResource, HeldResource, type Resource, withoutSignal } from '../support/holding.js';
import { checkUsing, type Grant, useGrant, type UsingOptions, type WorkSignals } from '../support/using.js';
import {
  createNotFreeError,
  getWaiterSessions,
  requestAndWait,
  type WaiterSessions,
  type WaitOptions,
} from '../support/waiting.js';
import type { CampaignResponse, Election, Leader, LeaderChange } from './elections.machine.js';
import { ElectionsClient } from './generated/elections.client.js';

/** Leadership held by this client. */
export interface Leadership {
  readonly name: string;
  /**
   * Fencing token, greater than the term of every earlier leader. Send it with every operation as the leader,
   * and let the receiver reject terms smaller than the greatest it has seen.
   */
  readonly term: number;
  /**
   * Aborts before another client can get the leadership, unless this process is paused: stop the work then.
   * The reason is a `DecoraftError`: `Unavailable` if the session is in doubt (see `Cluster.confirmSession`),
   * `SessionExpired` if it has ended, `Cancelled` if the client was closed. After a doubt, the client resigns
   * within 10 s, in case the session has survived.
   *
   * From then on, the holder is fenced: see `Lock.using`. All other commands and service calls of the
   * connection also reject with `SessionExpired`, until you call {@link resign}.
   */
  readonly signal: AbortSignal;
  /**
   * Publishes another value for this leader.
   *
   * @throws DecoraftError `SessionExpired` if this client no longer leads, and the errors of commands.
   */
  proclaim(value: string): Promise<void>;
  /**
   * Resigns, so that the next candidate leads. Can be called again. Also call it after the leadership was
   * lost, so that the connection accepts commands again.
   *
   * @returns Whether this client still led; `false` if the leadership was lost before.
   * @throws DecoraftError `Indeterminate`, `Unavailable` or `Overloaded` if the cluster did not take
   *   the resignation in time. It is then retried in the background.
   */
  resign(): Promise<boolean>;
  /** Resigns at the end of the block. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** Passed to the work of {@link LeaderElection.using}. */
export interface LeaderWork extends Pick<Leadership, 'proclaim' | 'term'>, WorkSignals {}

type HeldGrant = Grant<Pick<Leadership, 'proclaim' | 'term'>>;

/** Options of {@link LeaderElection.campaign}. */
export interface CampaignOptions extends WaitOptions {
  /** The value that others see while this client leads, such as its address. Empty by default. */
  readonly value?: string;
}

/**
 * Elects one leader among all candidates of a cluster. When the leader resigns or its session ends, the next
 * candidate in line leads. Nodes need `machines: { elections: new Elections() }`.
 *
 * @example
 * ```ts
 * const election = new LeaderElection(cluster, 'elections', 'scheduler');
 * await election.using(({ signal, term }) => schedule({ signal, term }), { value: 'worker-7:8080' });
 * ```
 */
export class LeaderElection {
  readonly name: string;
  readonly #resource: Resource;
  readonly #elections: ElectionsClient;
  /** Releases also after the signal of the options has aborted. */
  readonly #cleanUp: ElectionsClient;
  readonly #signal: AbortSignal | undefined;
  readonly #sessions: WaiterSessions<Election>;

  /**
   * @param cluster From `connect`.
   * @param machine The name under which `Elections` is registered on the nodes.
   * @param name Name of the election, any string. Elections need not be created.
   * @param options Defaults for every call made through this object.
   */
  constructor(cluster: Cluster, machine: string, name: string, options?: CallOptions) {
    this.name = name;
    this.#resource = createResource(`the leadership of ${name}`, cluster, machine, [name]);
    this.#elections = new ElectionsClient(cluster, machine, options);
    this.#cleanUp = new ElectionsClient(cluster, machine, withoutSignal(options));
    this.#signal = options?.signal;
    this.#sessions = getWaiterSessions(cluster, machine, ElectionsClient, 'onElected', options);
  }

  /**
   * Becomes a candidate, and waits until it leads.
   *
   * @throws DecoraftError `DeadlineExceeded` after `waitMs`; `Overloaded` if 10,000 candidates wait and this
   *   session has 100; `SessionExpired` if the client's session ended while waiting. After an error, this
   *   client neither leads nor is a candidate.
   */
  async campaign(options: CampaignOptions = {}): Promise<Leadership> {
    const { held, members } = await this.#campaign(options);
    return held.addDisposer({
      name: this.name,
      ...members,
      signal: held.signal,
      resign: () => held.release(),
    });
  }

  /**
   * Waits until this client leads, runs `work`, and resigns. It campaigns once: call it in a loop to stay a candidate.
   * Shutdowns, failed resignations and fences are as in `Lock.using`.
   *
   * @throws The errors of {@link campaign} and `work`. DecoraftError `SessionExpired` if the leadership was lost
   *   before the resignation, or may have been; `DeadlineExceeded` after `maxHoldMs`.
   */
  async using<Result>(
    work: (leadership: LeaderWork) => Result | Promise<Result>,
    options: CampaignOptions & UsingOptions = {},
  ): Promise<Result> {
    checkUsing(`election ${this.name}`, work, options, ['value']);
    const { maxHoldMs, ...waiting } = options;
    const grant = await this.#campaign(waiting);
    return useGrant(this.#sessions.cluster, grant, work, maxHoldMs);
  }

  /** Returns the current leader; `undefined` if there is none. */
  leader(): Promise<Leader | undefined> {
    return this.#elections.leaderOf(this.name);
  }

  /** Returns the number of waiting candidates, without the leader. */
  candidates(): Promise<number> {
    return this.#elections.candidatesOf(this.name);
  }

  /** Notifies of every change: a new leader, a new value of the same leader, or no leader. */
  onLeaderChanged(): Subscription<LeaderChange>;
  onLeaderChanged(listener: (change: LeaderChange) => void): Promise<Unsubscribe>;
  onLeaderChanged(
    listener?: (change: LeaderChange) => void,
  ): Subscription<LeaderChange> | Promise<Unsubscribe> {
    if (listener === undefined) return this.#elections.onLeaderChanged(this.name);
    return this.#elections.onLeaderChanged(this.name, listener);
  }

  #campaign(options: CampaignOptions): Promise<HeldGrant> {
    return this.#sessions.cluster.leaveFences(() => this.#request(options), this.#resource.id);
  }

  async #request({ value = '', ...options }: CampaignOptions): Promise<HeldGrant> {
    const elections = this.#elections;
    const pin = this.#sessions.cluster.pin();
    const shouldWait = options.waitMs !== 0;
    const { certainty, response, requestId, session } = await requestAndWait<Election, CampaignResponse>(
      this.#sessions,
      {
        resource: `election ${this.name}`,
        send: ({ id: waiter }, newId, call) =>
          elections.with(call).campaign(this.name, { waiter, requestId: newId, value, shouldWait }),
        withdraw: ({ id }, newId) => this.#cleanUp.resign(id, newId),
        signal: this.#signal,
        isExclusive: (answer) => 'term' in answer,
      },
      options,
    );
    if (!('term' in response) || !certainty) throw createNotFreeError(`election ${this.name}`);
    const held = new HeldResource(this.#sessions.cluster, this.#resource, session, certainty, () =>
      this.#cleanUp.resign(session.id, requestId),
    );
    const proclaim = async (next: string): Promise<void> => {
      if (await pin.run(() => elections.proclaim(session.id, requestId, next))) return;
      throw new DecoraftError(
        'SessionExpired',
        `election ${this.name}: no longer the leader of term ${response.term}`,
      );
    };
    return { held, members: { term: response.term, proclaim } };
  }
}
