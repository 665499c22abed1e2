import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { encodeProposal, encodeTimestampedProposal } from 'decoraft/internal/protocol';
import type { Entry } from 'decoraft/internal/raft';
import { type Chain, findSwitch, Replay } from 'decoraft/internal/features/replay';
import { FEATURE_STATES } from 'decoraft/internal/node';
import { entities, renamed } from 'decoraft/server';
import { expect, it, onTestFinished } from 'vitest';
import { createReplica } from '../../toolkit/state-machine/upgrades/chat-builds.js';
import { Account, BadAccount } from './accounts.js';

const createRenamed = () => ({ accounts: renamed(entities(BadAccount), { was: 'users' }) });

async function useReplay(chain: Chain, work: (replay: Replay) => Promise<number>): Promise<number> {
  const scratchDirectory = mkdtempSync(join(tmpdir(), 'decoraft-switch-'));
  onTestFinished(() => rmSync(scratchDirectory, { recursive: true, force: true }));
  const replay = await Replay.open({
    features: FEATURE_STATES,
    chain,
    scratchDirectory,
    machines: createRenamed(),
    membership: false,
    ignoresDigests: true,
  });
  onTestFinished(() => replay.close());
  return work(replay);
}

it('finds the switch to a release that preceded a new name', async () => {
  const builds = [{ users: entities(Account) }, { users: entities(BadAccount) }, createRenamed()];
  const entries = builds.map((build, at) => {
    const proposal = encodeProposal({
      ...createReplica(build).upgrades.createFirstProposal(),
      onlyFirst: at === 0,
    });
    return {
      kind: 'normal',
      index: at + 1,
      term: 1,
      data: encodeTimestampedProposal(at + 1, proposal),
    } as Entry;
  });
  const chain: Chain = {
    group: 'main',
    starts: [{ index: 0, timeMs: 0 }],
    end: { index: 3, timeMs: 3 },
    async *entries(first, last) {
      yield entries.slice(first - 1, last);
    },
  };
  expect(await findSwitch([chain], { machine: 'accounts', release: 2 }, useReplay)).toEqual(new Date(2));
  expect(await findSwitch([chain], { machine: 'accounts', release: 1 }, useReplay)).toEqual(new Date(1));
});
