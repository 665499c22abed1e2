import { createRefusal, type Logger, ThrottledLogger } from '../../../toolkit/base/index.js';
import { getLeaderNode, type GroupHost } from '../../../toolkit/host/index.js';
import { isChildGroup, machineId } from '../../../toolkit/protocol/index.js';
import {
  type Account,
  type CallContext,
  decodeValue,
  encodeValue,
  type Method,
} from '../../../toolkit/rpc/index.js';
import type { RpcServer } from '../../../toolkit/rpc/server/index.js';
import { ServerGroups } from '../../../toolkit/server/index.js';
import { Workflows } from '../engine/feature.js';
import type { StepQuery } from '../engine/step-query.js';
import type { StepReply } from '../engine/step-replies.js';
import { reportFailedAttempt } from './failed-attempt.js';

/** Unary, between the leaders of two groups: takes a `StepQuery`, and returns a `StepReply`. */
const QUERY_STEP_METHOD = 'query-step';
const FORWARD_TIMEOUT_MS = 5_000;

/** The time for which a new leader treats queries as repeated. It covers a forwarded query and its retry. */
const SUSPECT_MS = 2 * FORWARD_TIMEOUT_MS;

/**
 * Takes a query step to the leader of the group that holds its receiver, and runs it there. In a split group,
 * the query passes from neighbour to neighbour, as a message does.
 */
export class QueryRouter {
  readonly method: Method = {
    kind: 'unary',
    name: QUERY_STEP_METHOD,
    access: 'node',
    handle: async (payload, call) =>
      encodeValue(await this.#receive(decodeValue(payload) as StepQuery, call)),
  };
  readonly #host: GroupHost;
  readonly #server: RpcServer;
  readonly #logger: Logger;
  #firstQueryOfTerm = { term: 0, atMs: 0 };

  constructor(host: GroupHost, server: RpcServer) {
    this.#host = host;
    this.#server = server;
    this.#logger = new ThrottledLogger(host.ports.logger, host.ports.clock);
  }

  /**
   * Rejects like `Workflows.query`. The run's own group needs no round of heartbeats: a state that has the
   * step also has the effects of the earlier steps.
   */
  async run(query: StepQuery): Promise<StepReply> {
    const account = query.principal && this.#server.getAccount(query.principal);
    const whenReady = () => getLeaderNode(this.#host).snapshots.whenRestored() ?? account?.whenReady();
    for (;;) {
      // Always waits once, because the caller may be in the middle of a scan.
      await whenReady();
      const { scheduler } = this.#host.ports;
      const reply = await scheduler.run('query steps', query.principal?.id, () =>
        whenReady() ? undefined : this.#read(query, account),
      );
      if (reply) return reply;
    }
  }

  #read(query: StepQuery, account: Account | undefined): StepReply | Promise<StepReply> {
    const { containment, replica, state } = getLeaderNode(this.#host);
    // Until its first snapshot, a new replica of a part looks like a whole group without entities.
    if (!replica.features.ownership.isChild && isChildGroup(this.#host.group))
      throw createRefusal('Unavailable', `the group ${this.#host.group} has not received its keys yet`);
    replica.features.ownership.assertReady();
    const machine = replica.machines.translateId(machineId(query.machine));
    const neighbour = replica.features.ownership.findHolder({ machine, key: query.key });
    if (neighbour !== undefined) return this.#forward(neighbour, query);
    const read = (): StepReply => replica.get(Workflows).query(query);
    const work = this.#mayBeRepeated(state.term) ? () => containment.runRetry(read) : read;
    return account ? account.measure(work) : work();
  }

  /** A query may have ended the process of the previous leader, and no journal shows that attempt. */
  #mayBeRepeated(term: number): boolean {
    const nowMs = this.#host.ports.clock.monotonicMs();
    if (this.#firstQueryOfTerm.term !== term) this.#firstQueryOfTerm = { term, atMs: nowMs };
    return nowMs < this.#firstQueryOfTerm.atMs + SUSPECT_MS;
  }

  async #forward(group: string, query: StepQuery): Promise<StepReply> {
    const { placed } = ServerGroups.of(this.#server);
    if (!placed) throw createRefusal('Unavailable', `this node cannot reach the group ${group} yet`);
    const request = encodeValue(query);
    const response = await placed.callLeader(group, QUERY_STEP_METHOD, request, FORWARD_TIMEOUT_MS);
    return decodeValue(response) as StepReply;
  }

  async #receive(query: StepQuery, call: CallContext): Promise<StepReply> {
    // A deposed leader, or a new one, may not have applied the earlier steps of the run.
    await getLeaderNode(this.#host).reads.linearize('round', call);
    try {
      return await this.run(query);
    } catch (thrown) {
      return reportFailedAttempt(this.#logger, thrown, { step: `${query.machine}.${query.firstName}` });
    }
  }
}
