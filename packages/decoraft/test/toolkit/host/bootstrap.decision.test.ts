import { describe, expect, it } from 'vitest';
import { seededRandom } from '../../../src/toolkit/base/index.js';
import {
  type BootstrapResponse,
  decideBootstrap,
  decodeBootstrapResponse,
  decodeBootstrapQuery,
  encodeBootstrapResponse,
  encodeBootstrapQuery,
} from '../../../src/toolkit/host/members/bootstrap.js';
import { nodeId, toTerm } from '../../../src/toolkit/raft/index.js';

const DISK = 7;
const fresh: BootstrapResponse = { kind: 'fresh', disk: 9 };
const untouched: BootstrapResponse = { kind: 'begun', isUntouched: true, countedOn: 0 };
const touched: BootstrapResponse = { kind: 'begun', isUntouched: false, countedOn: 0 };
const countsOnAsker: BootstrapResponse = { kind: 'begun', isUntouched: false, countedOn: DISK };
const countsOnLostDisk: BootstrapResponse = { kind: 'begun', isUntouched: true, countedOn: 5 };
const registered: BootstrapResponse = { kind: 'registered', term: toTerm(4) };
const refused: BootstrapResponse = { kind: 'refused' };
const stranger: BootstrapResponse = { kind: 'foreign' };

const decide = (size: number, answers: readonly BootstrapResponse[]) =>
  decideBootstrap(
    DISK,
    size,
    answers.map((answer, at) => ({ from: nodeId(`n${at}`), answer })),
  );

describe('a node with an empty disk', () => {
  it.each<[string, number, readonly BootstrapResponse[]]>([
    ['is alone on the list', 1, []],
    ['finds all others fresh', 3, [fresh, fresh]],
    ['finds a majority fresh while one node is down', 3, [fresh]],
    ['finds a majority fresh while two of five are down', 5, [fresh, fresh]],
    ['was counted on by a node that has started', 3, [countsOnAsker]],
    ['finds all others untouched', 3, [untouched, untouched]],
    ['finds the only other node untouched', 2, [untouched]],
    ['finds too few touched nodes for an election', 4, [untouched, fresh]],
    ['was registered by a leader', 3, [touched, registered]],
  ])('may start when it %s', (_, size, answers) => {
    expect(decide(size, answers).kind).toBe('admitted');
  });

  it.each<[string, number, readonly BootstrapResponse[]]>([
    ['no node answers', 3, []],
    ['the only node that answers lags too far to have its disk', 3, [untouched]],
    ['the only node that answers counted on its lost disk', 3, [countsOnLostDisk]],
    ['a node has left the first term and there is no leader', 3, [touched, fresh]],
    ['too few answer', 5, [fresh]],
    ['the others belong to another cluster', 3, [stranger, stranger]],
    ['half of four nodes are untouched and cut off', 4, [untouched]],
  ])('waits while %s', (_, size, answers) => {
    expect(decide(size, answers).kind).toBe('undecided');
  });

  it('is refused if any node has registered another disk for it, whatever the others answer', () => {
    for (const rest of [fresh, untouched, registered, countsOnAsker]) {
      expect(decide(3, [rest, refused]).kind).toBe('refused');
    }
  });

  it('starts with its vote given to the leader that registered it', () => {
    expect(decide(3, [touched, registered])).toMatchObject({ promise: { term: 4, vote: 'n1' } });
  });

  it('records the disks it counted on, but only if it needed them', () => {
    expect(decide(3, [fresh])).toEqual({ kind: 'admitted', countedOn: new Map([['n0', 9]]) });
    expect(decide(3, [countsOnAsker, fresh])).toMatchObject({ countedOn: new Map() });
  });
});

describe('after any start of a cluster', () => {
  it('a node that lost its disk is not admitted without a leader, once all nodes had started', () => {
    const random = seededRandom(11);
    for (let round = 0; round < 20_000; round++) {
      const size = 2 + Math.floor(random() * 6);
      const majority = Math.floor(size / 2) + 1;
      // The lost disk helped to elect a leader, so a majority has left the first term.
      const voters = majority - 1 + Math.floor(random() * (size - majority + 1));
      const others = Array.from({ length: size - 1 }, (_, at) =>
        at < voters ? touched : random() < 0.5 ? untouched : countsOnLostDisk,
      );
      const answers = others.filter(() => random() < 0.6);
      expect(decide(size, answers).kind).toBe('undecided');
    }
  });
});

describe('on the wire', () => {
  it.each([fresh, touched, countsOnAsker, registered, refused, stranger])(
    'an answer is read as it was written: %o',
    (answer) => {
      expect(decodeBootstrapResponse(encodeBootstrapResponse(answer))).toEqual(answer);
    },
  );

  it('a query is decoded as it was encoded, and malformed answers are rejected', () => {
    const question = { id: 'a', disk: 3, cluster: 0xffff_ffff, founders: 5 };
    expect(decodeBootstrapQuery(encodeBootstrapQuery(question))).toEqual(question);
    expect(() => decodeBootstrapResponse(Uint8Array.of(9))).toThrow('InvalidArgument');
  });
});
