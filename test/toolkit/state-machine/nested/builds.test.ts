/** A staged release adds an index, and a class that reads it. */
import { type AccessRule, cmd, qry, ref, StateMachine } from 'decoraft';
import { MachineClient } from 'decoraft/generated/client';
import { defineOperations } from 'decoraft/generated/server';
import { entities } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { Ranked, Score, ScoreClient } from '../indexes/scores.js';
import { defineRelease, joinRelease } from '../../../support/releases.js';
import { collect } from '../../../support/streams.js';
import { VirtualCluster } from '../../../support/virtual-cluster.js';
import { createReplica, SharedLog, view } from './support.js';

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
const TABLE = 'machine Judge\ncmd judge(): void\nqry read(): unknown\nqry guess(): unknown\n';
defineRelease(defineOperations(Judge, TABLE));

class OldScore extends Score {
  override clear(): void {
    this.schedule(0, 'add', 0);
  }

  override add(points: number): void {
    if (points === 0) this.send(Judge, 'judges', 'j').judge();
    super.add(points);
  }
}
defineRelease(OldScore);
joinRelease('contest', 1, OldScore);

class NewScore extends Ranked {
  override add(points: number): void {
    OldScore.prototype.add.call(this, points);
  }
}
defineRelease(NewScore, OldScore, { declarations: { indexes: { ranking: { isUnique: true } } } });
joinRelease('contest', 2, NewScore, Judge);

const createOld = () => ({ scores: entities(OldScore) });
const createNew = () => ({ scores: entities(NewScore), judges: entities(Judge) });

/** The first round of a build covers 100 entities. */
const SCORE_COUNT = 250;

function stage(): SharedLog {
  const log = new SharedLog([createReplica(createNew())], undefined, createReplica(createOld()));
  for (let at = 1; at <= SCORE_COUNT; at++) log.call('scores.add', `s${at}`, at);
  log.append({ ...log.replica.upgrades.createFirstProposal(), onlyFirst: false });
  return log;
}

it('a timer that needs the new class runs after the switch', () => {
  const log = stage();
  log.call('scores.clear', 's1');
  log.settle();
  expect(log.query('judges.read', 'j')).toBe('s250');
});

it('its access rule makes a user retry, and its query cannot hide the wait', () => {
  const log = stage();
  expect(log.query('judges.guess', 'j')).toBe('Unavailable');
  expect(view(log.replica, 'ada', 'judges.read', ['j']).read()).toBe('Unavailable');
  log.settle();
  expect(view(log.replica, 'ada', 'judges.guess', ['j']).read()).toBe('s250');
});

class JudgeClient extends MachineClient {
  protected static override readonly table = TABLE;

  judge(): Promise<void> {
    return this.command('judge', []);
  }

  watchGuess() {
    return this.liveQueries<{ guess(): AsyncIterable<unknown> }>({ guess: 'linearizable' }).guess();
  }
}

it('the calls of new clients wait for the switch', { tags: 'slow' }, async () => {
  let createMachines: () => Record<string, StateMachine> = createOld;
  const cluster = new VirtualCluster({}, { machines: () => createMachines() });
  onTestFinished(() => cluster.closeNode(...cluster.nodes.keys()));
  for (const id of 'abc') await cluster.startNode(id);
  const client = await cluster.connect();
  const scores = ScoreClient.entities(client, 'scores');
  const judge = JudgeClient.entities(client, 'judges').get('j');
  await cluster.during(Promise.all(['one', 'twin'].map((key) => scores.get(key).add(1))));
  createMachines = createNew;
  for (const id of 'abc') {
    await cluster.closeNode(id);
    await cluster.startNode(id);
  }
  const seen = collect(judge.watchGuess());
  await expect(cluster.during(judge.judge())).rejects.toThrow('waits for its indexes');
  const page = scores.ranking({ limit: 9 });
  const livePages = collect(scores.live.ranking({ limit: 9 }));
  // This query shares a request with the waiting one.
  expect(await cluster.during(scores.get('one').total())).toBe(1);
  await cluster.during(scores.get('twin').add(1));
  expect((await cluster.during(page)).items).toHaveLength(2);
  await cluster.during(judge.judge());
  await cluster.until('the live results arrive', () => seen.length > 0 && livePages.length > 0);
  expect(seen).toEqual(['twin']);
});
