import { beforeEach, describe, expect, it } from 'vitest';
import { noopLogger } from '../../../src/toolkit/base/index.js';
import { DEFAULT_SETTINGS, MemberDirectory } from '../../../src/toolkit/host/index.js';
import {
  MembershipChanger,
  type MembershipChangerOptions,
} from '../../../src/toolkit/host/members/membership-changer.js';
import { memberRecord, type MembershipUpdate } from '../../../src/toolkit/protocol/index.js';
import {
  createConfiguration,
  type Index,
  NO_NODE,
  nodeId,
  type RaftStatus,
  type SingleChange,
  type Term,
} from '../../../src/toolkit/raft/index.js';

type Peer = RaftStatus['progress'][number];

const COMMIT = 10_000;
const LAG = 100;

let members: MemberDirectory;
let proposed: { readonly changes: readonly SingleChange[]; readonly update: MembershipUpdate }[];

beforeEach(() => {
  members = new MemberDirectory();
  const disks = { ...memberRecord({ id: 'a', address: 'h:a' }), disk: 1 };
  const joining = { ...memberRecord({ id: 'd', address: 'h:d' }), disk: 4, promote: true };
  members.update({ clusterId: 'orders', members: [disks, joining] });
  proposed = [];
});

/** Changes that a leader makes for the learner `d` with this progress. */
async function maintain(known: Partial<Peer>): Promise<void> {
  const peer: Peer = {
    id: nodeId('d'),
    state: 'replicate',
    match: COMMIT as Index,
    next: (COMMIT + 1) as Index,
    isLearner: true,
    isPaused: false,
    recentlyActive: true,
    inflightMessages: 0,
    inflightBytes: 0,
    pendingSnapshot: 0 as Index,
    ...known,
  };
  const node: MembershipChangerOptions['node'] = {
    id: nodeId('a'),
    disk: 1,
    address: 'h:a',
    members,
    status: () => ({
      id: nodeId('a'),
      role: 'leader',
      leader: nodeId('a'),
      term: 2 as Term,
      vote: nodeId('a'),
      commit: COMMIT as Index,
      applied: COMMIT as Index,
      firstIndex: 1 as Index,
      lastIndex: COMMIT as Index,
      configuration: createConfiguration({ voters: [nodeId('a')], learners: [nodeId('d')] }),
      readRounds: 0,
      leadTransferee: NO_NODE,
      progress: [peer],
    }),
  };
  new MembershipChanger({
    node,
    settings: { ...DEFAULT_SETTINGS, promotionLagEntries: LAG },
    logger: noopLogger,
    change: (changes, update) => {
      proposed.push({ changes, update });
      return Promise.resolve();
    },
    nextApplied: () => Promise.resolve(),
    propose: () => Promise.resolve(),
    probeMember: () => Promise.resolve(COMMIT),
  }).maintain();
  await new Promise((resolve) => setImmediate(resolve));
}

describe('a learner (C26)', () => {
  it.each([
    ['lacks one entry more than it may', { match: (COMMIT - LAG - 1) as Index }],
    ['was not active recently', { recentlyActive: false }],
    ['is still looked for in the log', { state: 'probe' } as const],
    ['is being sent a snapshot', { state: 'snapshot' } as const],
  ])('is not promoted while it %s', async (_, known) => {
    await maintain(known);
    expect(proposed).toEqual([]);
  });

  it('is promoted once it has nearly all entries, and the same entry clears its promotion flag', async () => {
    await maintain({ match: (COMMIT - LAG) as Index });
    expect(proposed).toMatchObject([
      {
        changes: [{ kind: 'add-voter', id: 'd' }],
        update: { members: [{ id: 'd', promote: false, replaces: '' }] },
      },
    ]);
  });

  it('that joined permanently is never promoted', async () => {
    const staying = { ...memberRecord({ id: 'd', address: 'h:d' }), disk: 4 };
    members.update({ members: [staying] });
    await maintain({});
    expect(proposed).toEqual([]);
  });

  it('replaces another member in the same change', async () => {
    members.update({
      members: [
        { ...memberRecord({ id: 'c', address: 'h:c' }), disk: 3 },
        { ...memberRecord({ id: 'd', address: 'h:d' }), disk: 4, promote: true, replaces: 'c' },
      ],
    });
    await maintain({});
    expect(proposed.map(({ changes }) => changes)).toEqual([
      [
        { kind: 'add-voter', id: 'd' },
        { kind: 'remove', id: 'c' },
      ],
    ]);
  });
});
