import type { Principal } from 'decoraft';
import type { Cluster, LiveQuery } from 'decoraft/client';
import { DecoraftError, hasCode } from 'decoraft/internal/base';
import { Split } from 'decoraft/internal/features/split';
import { machineId } from 'decoraft/internal/protocol';
import { decodeValue } from 'decoraft/internal/rpc';
import type { Replica } from 'decoraft/internal/state-machine';
import { choose, type Stage, type WorkloadContext } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import {
  Caller,
  call,
  check,
  createViolation,
  type Feature,
  follow,
  listReplicas,
  type Run,
  type User,
} from '../feature.js';
import { createRepairStep } from '../links/linked-repairs.js';
import { Audience, checkFresh, describeOutcome, listArguments } from '../live/audience.js';
import { Card } from '../live/generated/operations.js';
import { Card as NextCard } from '../live/release-2/generated/operations.js';
import { BACKEND, type CardCall, Scenario, VIEWERS } from '../live/scenario.js';
import { switchRelease } from './rollbacks.js';

const CARDS = machineId('cards');
const VIEWERS_PER_REPLICA = 6;
const VIEWS_PER_PAGE = 4;
const PAGES_PER_CLIENT = 2;
const RELEASE_AT_MS = 1_500;

/**
 * Users with tokens and with `actAs` watch random joins, while they lose and regain access. Each result equals a plain
 * query of its user on the same state, and none stays outdated.
 */
export const liveJoins: Feature = {
  name: 'live-joins',
  needs: ['entities'],
  create(run) {
    const { has, random } = run;
    const scenario = new Scenario(run.draws.fork('live joins'), {
      machines: ['cards'],
      tenants: ['t0', 't0', 't1', 't2'],
    });
    const oracle = new Oracle(run, scenario);
    const repair = createRepairStep(run, 'cards');
    let isPublished = false;
    function release(stage: Stage): void {
      if (!isPublished) stage.cluster.build = { ...stage.cluster.build, cards: () => entities(NextCard) };
      isPublished = true;
      maybeUpgradeNode(stage, random, 0.5);
      if (random() < 0.2) switchRelease(stage, 'cards', random() < 0.5 ? 'newest' : undefined);
    }
    return {
      machines: { cards: () => entities(Card) },
      security: { principals: [BACKEND] },
      stepped: ({ replica, status }) => status && oracle.attach(replica),
      use: (context) => createUser(context, scenario, oracle, run.fail),
      operate(stage) {
        oracle.step(stage);
        if (has('repairs') && random() < 0.3) repair(stage, scenario.drawRepair());
        if (has('rollbacks') && stage.world.nowMs >= RELEASE_AT_MS) release(stage);
      },
      finish(stage) {
        if (isPublished) upgradeAllNodes(stage);
      },
    };
  },
};

const describeResult = ({ id, roles }: Principal, args: unknown, result: string): string =>
  `${id} with the roles [${roles.join()}] watches ${JSON.stringify(args)} and sees ${result}`;

class Oracle {
  readonly #run: Run;
  readonly #scenario: Scenario;
  readonly #audiences = new WeakMap<Replica, Audience>();
  /** The results that a plain query has confirmed: see {@link describeResult}. */
  readonly #confirmed = new Set<string>();

  constructor(run: Run, scenario: Scenario) {
    this.#run = run;
    this.#scenario = scenario;
  }

  /** Checks each later result of a replica, at the moment at which its node takes that result. */
  attach(replica: Replica): void {
    if (this.#audiences.has(replica)) return;
    this.#audiences.set(
      replica,
      new Audience(replica, this.#scenario, this.#run.random, VIEWERS_PER_REPLICA),
    );
    const watch = replica.watch.bind(replica);
    replica.watch = (query, onChange, checkAccess) => {
      const result = watch(query, onChange, checkAccess);
      const principal = checkAccess?.principal;
      if (query.machine !== CARDS || !principal) return result;
      this.#report(replica, () => checkFresh(replica, query, principal, result.outcome));
      this.#confirmed.add(
        describeResult(principal, decodeValue(query.args), describeOutcome(result.outcome)),
      );
      return result;
    };
  }

  /** The viewers on the replicas also find results that are only outdated for a while. */
  step(stage: Stage): void {
    for (const { groupStatus, machines, replica } of listReplicas(stage)) {
      const node = groupStatus.servingNode;
      if (!machines.has('cards') || !node || node.snapshots.whenRestored() || !replica.get(Split).isReady)
        continue;
      this.#report(replica, () => this.#audiences.get(replica)?.step());
    }
  }

  checkDelivered(viewer: Principal, view: CardCall, value: unknown): void {
    const result = describeResult(viewer, listArguments(view), JSON.stringify(value));
    if (this.#confirmed.has(result)) this.#run.note();
    else
      this.#run.fail(
        createViolation('live-results-are-fresh', `${result}, which no plain query has returned`),
      );
  }

  #report(replica: Replica, assert: () => void): void {
    try {
      assert();
    } catch (thrown) {
      // The oracle bypasses the node, so it also reaches a replica that has closed, or whose disk has failed.
      if (!replica.rows.isReadable && hasCode(thrown, 'Unavailable')) return;
      this.#run.fail(thrown);
    }
  }
}

const actAs = (viewer: Principal) => (viewer === BACKEND ? {} : { actAs: viewer });

/** The live queries of one viewer. */
interface Page {
  readonly viewer: Principal;
  readonly queries: ReadonlyMap<CardCall, LiveQuery<unknown>>;
  readonly close: () => void;
}

function createUser(
  { client, random, spawn }: WorkloadContext,
  scenario: Scenario,
  oracle: Oracle,
  fail: Run['fail'],
): User {
  function openPage(): Page {
    const viewer = choose(random, VIEWERS);
    const queries = new Map<CardCall, LiveQuery<unknown>>();
    const watchAll = (cluster: Cluster, options = {}) =>
      Array.from({ length: VIEWS_PER_PAGE }, () => {
        const view = choose(random, scenario.joins);
        const query = Caller.entities(cluster, 'cards', options)
          .get(view.key!)
          .watch(view.method, ...view.args);
        queries.set(view, query);
        return follow(query, fail, ({ value }) => value && oracle.checkDelivered(viewer, view, value));
      });
    if (random() < 0.5) {
      const browser = spawn(watchAll, { token: JSON.stringify(viewer), sessionTimeoutMs: 5_000 });
      return { viewer, queries, close: () => browser.kill() };
    }
    const stops = watchAll(client, actAs(viewer));
    return { viewer, queries, close: () => stops.forEach((stop) => stop()) };
  }
  const pages = Array.from({ length: PAGES_PER_CLIENT }, openPage);
  return {
    async round() {
      if (random() < 0.1) {
        pages.shift()!.close();
        pages.push(openPage());
      }
      const { args, key, method } = scenario.drawChange();
      try {
        await call(client, 'cards', key).run(method, ...args);
      } catch (thrown) {
        if (!hasCode(thrown, 'CommandRejected', 'InvalidArgument')) throw thrown;
      }
    },
    async verify() {
      for (const page of pages) await checkConverged(client, page);
      for (const page of pages) page.close();
    },
  };
}

async function checkConverged(client: Cluster, { queries, viewer }: Page): Promise<void> {
  const cards = Caller.entities(client, 'cards', actAs(viewer));
  for (const [view, query] of queries) {
    const read = cards.get(view.key!).read(view.method, ...view.args);
    const fresh = await read.then(JSON.stringify, (thrown) => DecoraftError.from(thrown).code);
    const { error, status, value } = query.getSnapshot();
    const shown = status === 'live' ? JSON.stringify(value) : (error?.code ?? status);
    const finding = `${describeResult(viewer, listArguments(view), shown)}, not ${fresh}`;
    check(shown === fresh, 'live-queries-converge', finding);
  }
}
