/** A caller and its receiver must fit together, and must stay in one group. */
import { cmd, qry, ref, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { hashLinkedOperation, toLinkPart } from 'decoraft/internal/protocol';
import { getDefinition, planRollback } from 'decoraft/internal/state-machine';
import { entities } from 'decoraft/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { GroupLog } from '../split/group-log.js';
import { SplitCluster } from '../split/support.js';
import { defineRelease } from '../../support/releases.js';
import { Member, Purse } from './generated/operations.js';
import { createReplica, SharedLog } from './support.js';

class Jar extends StateMachine {
  private items: unknown[] = [];

  @cmd add(item: unknown): void {
    this.items.push(item);
  }

  @qry list(): unknown[] {
    return this.items;
  }
}

class Filler extends StateMachine {
  @cmd fill(): void {
    ref(Jar, 'jars', 'jar').add(this.getItem());
  }

  @cmd fillLater(): void {
    this.schedule(0, 'fill');
  }

  protected getItem(): unknown {
    return 1;
  }
}

class TextJar extends Jar {}

class TextFiller extends Filler {
  protected override getItem(): unknown {
    return 'one';
  }
}

type Pair = readonly [filler: typeof Filler, jar: typeof Jar];
const FIRST: Pair = [Filler, Jar];
const SECOND: Pair = [TextFiller, TextJar];

function definePair([filler, jar]: Pair, itemType: string, older?: Pair): void {
  defineOperations(jar, `machine Jar\ncmd add(item: ${itemType}): void\nqry list(): unknown[]\n`);
  defineOperations(filler, 'machine Filler\ncmd fill(): void\ncmd fillLater(): void\n');
  const { operations, types } = getDefinition(jar).table;
  const link = toLinkPart({ isLogged: true, receiver: 'Jar', method: 'add' });
  defineRelease(jar, older?.[1]);
  defineRelease(filler, older?.[0], { [link]: hashLinkedOperation(operations[0]!, types) });
}

definePair(FIRST, 'number');
definePair(SECOND, 'number | string', FIRST);

describe('a caller and its receiver', () => {
  const createBuild = ([filler, jar]: Pair) =>
    createReplica({ fillers: entities(filler), jars: entities(jar) });

  function start(newest = SECOND) {
    const replica = createBuild(newest);
    const log = new SharedLog([replica], undefined, createBuild(FIRST));
    const deploy = (pair: Pair) =>
      log.append({ ...createBuild(pair).upgrades.createFirstProposal(), onlyFirst: false });
    return { deploy, log, replica };
  }

  it('wait for each other if only one has switched', () => {
    const { deploy, log } = start();
    log.call('fillers.fill', 'a');
    deploy([TextFiller, Jar]);
    expect(log.call('fillers.fill', 'a')).toBe('Unavailable');
    log.call('fillers.fillLater', 'a');
    log.settle();
    expect(log.query('jars.list', 'jar')).toEqual([1]);
    deploy(SECOND);
    log.settle();
    expect(log.query('jars.list', 'jar')).toEqual([1, 'one']);
  });

  it('do not separate after a rollback', () => {
    class FixedJar extends TextJar {}
    defineRelease(FixedJar, TextJar);
    const { deploy, log, replica } = start([TextFiller, FixedJar]);
    deploy(SECOND);
    const machines = planRollback(replica, { machines: ['fillers', 'jars'] }).map(
      ({ definition }) => definition,
    );
    log.append({ kind: 'agree-machines', onlyFirst: false, machines, replaces: [2, 2] });
    const message = expect.stringContaining('fillers is rolled back');
    expect(deploy([TextFiller, FixedJar]).effects).toContainEqual(
      expect.objectContaining({ machine: 'jars', message }),
    );
    expect(log.call('fillers.fill', 'a')).toBeUndefined();
  });

  it('only roll back together', () => {
    const { deploy, replica } = start();
    deploy(SECOND);
    const listRefusals = (...machines: string[]) =>
      planRollback(replica, { machines }).map(({ step }) => step.refusal);
    expect(listRefusals('jars')).toEqual([expect.stringMatching(/without fillers.*Jar.add.*roll back both/)]);
    expect(listRefusals('fillers')).toEqual([expect.stringContaining('without jars')]);
    expect(listRefusals('fillers', 'jars')).toEqual([undefined, undefined]);
  });
});

describe('a split', () => {
  it('is refused for a class that reaches other entities', { tags: 'slow' }, async () => {
    const groups = { chat: () => ({ machines: { purses: entities(Purse) } }) };
    const cluster = await SplitCluster.create('abc', { groups });
    onTestFinished(() => cluster.closeNode(...cluster.nodes.keys()));
    await expect(cluster.split()).rejects.toThrow('cannot split chat: purses reaches Purse with ref()');
  });

  it('keeps such a class out afterwards', () => {
    const log = new GroupLog();
    log.finishSplit(log.startSplit());
    log.replica.register('members', entities(Member));
    const { effects } = log.append({ ...log.replica.upgrades.createFirstProposal(), onlyFirst: false });
    const message = expect.stringContaining(
      'members reaches Member with ref(), which needs all entities in one group',
    );
    expect(effects).toContainEqual(expect.objectContaining({ kind: 'migration-failed', message }));
  });
});
