import { encodeProposal, encodeTimestampedProposal } from 'decoraft/internal/protocol';
import type { Entry } from 'decoraft/internal/raft';
import { type Chain, findSwitch } from 'decoraft/internal/replay';
import { entities, renamed } from 'decoraft/server';
import { expect, it } from 'vitest';
import { createReplica } from '../upgrades/chat-builds.js';
import { Account, BadAccount } from './accounts.js';

it('finds the switch to a release that preceded a new name', async () => {
  const builds = [
    { users: entities(Account) },
    { users: entities(BadAccount) },
    { accounts: renamed(entities(BadAccount), { was: 'users' }) },
  ];
  const entries = builds.map((build, at) => {
    const proposal = encodeProposal(createReplica(build).upgrades.createFirstProposal());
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
    async *entries() {
      yield entries;
    },
  };
  expect(await findSwitch([chain], { machine: 'accounts', release: 2 })).toEqual(new Date(2));
  expect(await findSwitch([chain], { machine: 'accounts', release: 1 })).toEqual(new Date(1));
});
