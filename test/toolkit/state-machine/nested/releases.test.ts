/** A caller and its receiver must stay in one group. */
import { entities } from 'decoraft/server';
import { describe, expect, it, onTestFinished } from 'vitest';
import { GroupLog } from '../../../features/split/group-log.js';
import { SplitCluster } from '../../../features/split/support.js';
import { Member, Purse } from './generated/operations.js';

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
