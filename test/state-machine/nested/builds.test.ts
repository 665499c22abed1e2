/** Calls that meet an index while it is being built. */
import { type AccessRule, cmd, qry, ref, StateMachine } from 'decoraft';
import { MachineClient } from 'decoraft/generated/client';
import { defineOperations } from 'decoraft/generated/server';
import { UNIQUE_PART } from 'decoraft/internal/protocol';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { Inverted, Ranked, Score, ScoreClient } from '../indexes/scores.js';
import { defineRelease } from '../../support/releases.js';
import { collect } from '../../support/streams.js';
import { VirtualCluster } from '../../support/virtual-cluster.js';
import { createReplica, SharedLog, toUser } from './support.js';

const findBest = () => ref.asSystem(Ranked, 'scores').ranking({ limit: 1, reverse: true }).items[0]?.entity;

class Judge extends StateMachine {
  static override readonly access: AccessRule<Judge> = () => {
    try {
      return findBest() !== undefined;
    } catch {
      return false;
    }
  };

  private winner: string | undefined;

  @cmd judge(): void {
    this.winner = findBest();
  }

  @cmd judgeLater(): void {
    this.schedule(1_000, 'judge');
  }

  @cmd rewardLater(): void {
    this.schedule(1_000, 'reward');
  }

  @cmd reward(): void {
    ref.asSystem(Ranked, 'scores', 's1').add(1_000);
  }

  @qry read(): unknown {
    return this.winner;
  }

  @qry guess(): unknown {
    try {
      return findBest();
    } catch {
      return 'nobody';
    }
  }
}
const COMMANDS = ['judge', 'judgeLater', 'rewardLater', 'reward'].map((name) => `cmd ${name}(): void\n`);
const TABLE = `machine Judge\n${COMMANDS.join('')}qry read(): unknown\nqry guess(): unknown\n`;
defineRelease(defineOperations(Judge, TABLE));

class Unique extends Ranked {}
defineRelease(Unique, Ranked, { [`${UNIQUE_PART}ranking`]: '' });

const createMachines = (score: typeof Score) => ({ scores: entities(score), judges: entities(Judge) });

/** One step of a build covers 100 entities. */
const SCORE_COUNT = 250;

function start(newest: typeof Score) {
  const replica = createReplica(createMachines(newest));
  const log = new SharedLog([replica], undefined, createReplica(createMachines(Score)));
  for (let at = 1; at <= SCORE_COUNT; at++) log.call('scores.add', `s${at}`, at);
  const deploy = () => log.append({ ...replica.upgrades.createFirstProposal(), onlyFirst: false });
  return { deploy, log };
}

it('a timer that reads the index runs after the build', () => {
  const { deploy, log } = start(Ranked);
  log.call('judges.judgeLater', 'j');
  deploy();
  log.settle();
  expect(log.query('judges.read', 'j')).toBe('s250');
});

it('a timer that adds a unique key runs after the build', () => {
  const { deploy, log } = start(Unique);
  log.call('judges.rewardLater', 'j');
  deploy();
  log.settle();
  expect(log.query('scores.total', 's1')).toBe(1_001);
});

it('an access rule makes a user retry, and a query cannot hide the build', () => {
  const { deploy, log } = start(Ranked);
  deploy();
  expect(log.query('judges.guess', 'j')).toBe('Unavailable');
  log.principal = toUser('ada');
  log.openSession();
  expect(log.call('judges.judge', 'j')).toBe('Unavailable');
  log.settle();
  expect(log.call('judges.judge', 'j')).toBeUndefined();
});

class JudgeClient extends MachineClient {
  protected static override readonly table = TABLE;

  watchGuess() {
    return this.liveQueries<{ guess(): AsyncIterable<unknown> }>({ guess: 'linearizable' }).guess();
  }
}

it('a live join waits for the build', { tags: 'slow' }, async () => {
  let score: typeof Score = Ranked;
  const cluster = new VirtualCluster({}, { machines: () => createMachines(score) });
  onTestFinished(() => cluster.closeNode(...cluster.nodes.keys()));
  for (const id of 'abc') await cluster.startNode(id);
  const client = await cluster.connect();
  const scores = ScoreClient.entities(client, 'scores');
  await cluster.during(
    Promise.all(Array.from({ length: SCORE_COUNT }, (_, at) => scores.get(`s${at}`).add(at))),
  );
  const seen = collect(JudgeClient.entities(client, 'judges').get('j').watchGuess());
  await cluster.until('the first result arrives', () => seen.length > 0);
  score = Inverted;
  for (const id of 'abc') {
    await cluster.closeNode(id);
    await cluster.startNode(id);
  }
  await cluster.until('the result changes', () => seen.at(-1) !== 's249');
  expect(seen.at(-1)).toBe('s0');
});
