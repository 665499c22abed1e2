/** The live joins of the swarm, on a bare replica: after each entry, every live result must equal a plain query. */
import type { StateMachine } from 'decoraft';
import { type Random, seededRandom } from 'decoraft/internal/base';
import { localProject } from 'decoraft/internal/project';
import { machineId, type Proposal } from 'decoraft/internal/protocol';
import { CacheBudget, planRollback, type Replica } from 'decoraft/internal/state-machine';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { getCode } from '../../../rigs/swarm/deployments.js';
import { planRepair } from '../../../rigs/swarm/links/linked-repairs.js';
import { Audience, describeOutcome, listArguments } from '../../../rigs/swarm/live/audience.js';
import * as first from '../../../rigs/swarm/live/generated/operations.js';
import * as second from '../../../rigs/swarm/live/release-2/generated/operations.js';
import { Scenario } from '../../../rigs/swarm/live/scenario.js';
import { interruptAt, scriptCalls } from '../../../support/interrupt.js';
import { SEED, seeds } from '../../../support/seeds.js';
import { createErasure } from '../../../rigs/swarm/features/erasures.js';
import { createReplica, lowerLimits, SharedLog } from './support.js';

type Build = Record<'Board' | 'Card' | 'LooseCard', new () => StateMachine>;

const STEPS = 40;
const VIEWER_COUNT = 12;
const LIMITS = [{ maxDepth: 2 }, { maxDepth: 3 }, { maxRead: 2 }, { maxRead: 3 }];
/** Texts that some result must contain. Otherwise all queries could fail in the same way, and the test would pass. */
const SITUATIONS = [
  '"audited"',
  '"release 2"',
  'switched from 2 to 1',
  '"repaired"',
  '"entity"',
  '"roles"',
  '"PermissionDenied',
  'may not list',
  'levels deep',
  'may read',
  'only reaches its partition',
];

it('each live result equals a plain query of its user', () => {
  const missing = new Set(SITUATIONS);
  for (const seed of seeds(20, SEED)) {
    try {
      for (const result of runSeed(seed)) {
        for (const text of missing) if (result.includes(text)) missing.delete(text);
      }
    } catch (cause) {
      throw new Error(`DECORAFT_TEST_SEED=${seed} fails`, { cause });
    }
  }
  expect([...missing]).toEqual([]);
});

/** Yields the text of each result. */
function* runSeed(seed: number): Generator<string> {
  const random = seededRandom(seed);
  const cache = new CacheBudget(choose(random, [0, 10_000, 40_000, 2 ** 26, 2 ** 26]));
  const replica = createBuild(second, { cache });
  const unwatched = createBuild(second);
  const log = new SharedLog([replica, unwatched], undefined, createBuild(first));
  if (random() < 0.5) lowerLimits(replica, choose(random, LIMITS));
  if (random() < 0.3) interruptQueries(replica, random);
  const machines = choose(random, [['cards'], ['cards', 'cards', 'loose', 'board']]);
  const scenario = new Scenario(random, {
    machines,
    tenants: ['t0', 't0', 't0', 't1'],
    clockShare: choose(random, [0, 0.15]),
  });
  const audience = new Audience(replica, scenario, random, VIEWER_COUNT);
  const rareSteps = createRareSteps(log, scenario);
  for (let step = 0; step < STEPS; step++) {
    if (random() < 0.12) yield choose(random, rareSteps)();
    else runChange(log, scenario);
    if (random() < 0.15) passSecond(replica);
    yield* audience.step().map(describeOutcome);
  }
  audience.leave();
  expect(replica.stateHash()).toBe(unwatched.stateHash());
}

function createBuild({ Board, Card, LooseCard }: Build, options = {}): Replica {
  const machines = { cards: entities(Card), loose: entities(LooseCard), board: new Board() };
  return createReplica(machines, { ...options, project: localProject });
}

function runChange(log: SharedLog, scenario: Scenario): void {
  const change = scenario.drawChange();
  log.call(`${change.machine}.${change.method}`, ...listArguments(change));
}

function passSecond(replica: Replica): void {
  const timeMs = replica.readClock() + 1_000;
  replica.readClock = () => timeMs;
  replica.live.tick();
}

/** Stops some queries and rules, and gives them another try, as a busy node does. */
function interruptQueries({ calls }: Replica, random: Random): void {
  calls.supervisor = scriptCalls(function* (_call, position) {
    const state = yield interruptAt(position ? Infinity : 1 + Math.floor(random() * 20));
    if (state.kind === 'fault') expect(yield interruptAt(Infinity)).toEqual({ kind: 'done' });
    return { kind: 'done' } as const;
  });
}

/** Returns the ways in which the state or the code changes without a command. Each returns a text of its effect. */
function createRareSteps(log: SharedLog, scenario: Scenario): readonly (() => string)[] {
  const { replica } = log;
  const append = (proposal: Proposal | undefined): string =>
    proposal ? describeOutcome(log.append(proposal).outcome) : '';
  const getRelease = (): number => replica.machines.activations.of(machineId('cards'))!.release;
  function catchUp(): string {
    const ahead = new SharedLog(log.replicas.slice(1));
    for (let left = 3; left > 0; left--) runChange(ahead, scenario);
    replica.restore(ahead.replica.snapshot());
    return 'restored';
  }
  function switchRelease(): string {
    const before = getRelease();
    const { definitions, step } = planRollback(replica, {
      application: getCode(first.Card).application,
      to: before === 1 ? 'newest' : 1,
    })[0]!;
    if (step.from === step.to) log.append({ ...replica.upgrades.createFirstProposal(), onlyFirst: false });
    else
      log.append({
        kind: 'agree-machines',
        onlyFirst: false,
        machines: definitions,
        replaces: definitions.map(() => step.from),
      });
    return `switched from ${before} to ${getRelease()}`;
  }
  return [
    catchUp,
    switchRelease,
    () => log.append(createErasure('cards', scenario.drawKey())).outcome.kind,
    () => append(planRepair(replica, 'cards', second.Card, scenario.drawRepair())),
  ];
}
