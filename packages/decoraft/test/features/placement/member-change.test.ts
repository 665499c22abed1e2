import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { scaled } from '../../../../../test/support/seeds.js';
import {
  findNextChange,
  type MemberChange,
  type MemberChangeInput,
  type MemberState,
} from '../../../src/features/placement/index.js';

const RUNS = 1_000;
const IDS = 'abcdefg'.split('');

const anyInput: fc.Arbitrary<MemberChangeInput> = fc
  .record({
    others: fc.uniqueArray(
      fc.record({
        id: fc.constantFrom(...IDS.slice(1)),
        isVoter: fc.boolean(),
        isReady: fc.constantFrom(true, true, false),
      }),
      { selector: ({ id }) => id },
    ),
    target: fc.shuffledSubarray(IDS, { minLength: 1, maxLength: 5 }),
  })
  .map(({ others, target }) => {
    const members = [{ id: 'a', isVoter: true, isReady: true }, ...others];
    return { leader: 'a', members, target, preferred: target[0] };
  });

function apply(input: MemberChangeInput, change: MemberChange): MemberChangeInput {
  const { members } = input;
  if (change.kind === 'transfer') return { ...input, leader: change.to };
  if (change.kind === 'remove')
    return { ...input, members: members.filter(({ id }) => id !== change.learner) };
  if (change.kind !== 'change-voters') return input;
  const update = (member: MemberState) => ({
    ...member,
    isVoter: member.id === change.promote || (member.isVoter && member.id !== change.demote),
  });
  return { ...input, members: members.map(update) };
}

const listVoters = ({ members }: MemberChangeInput) => members.filter(({ isVoter }) => isVoter);
const countReady = (input: MemberChangeInput): number =>
  listVoters(input).filter(({ isReady }) => isReady).length;
const countFailed = (input: MemberChangeInput): number => listVoters(input).length - countReady(input);

describe('the next change of a group', () => {
  it('never endangers a majority, whatever the target is', { tags: 'sampled' }, async () => {
    await fc.assert(
      fc.property(anyInput, (before) => {
        const change = findNextChange(before);
        const after = apply(before, change);
        expect(listVoters(after).filter(({ id, isReady }) => id === after.leader && isReady)).toHaveLength(1);
        expect(countFailed(after)).toBeLessThanOrEqual(countFailed(before));
        expect(countReady(after) >= countReady(before) || countFailed(after) === 0).toBe(true);
        expect(
          change.kind === 'change-voters'
            ? countReady(after) > countFailed(after)
            : listVoters(after).length === listVoters(before).length,
        ).toBe(true);
        expect(listVoters(after).length).toBeGreaterThanOrEqual(
          Math.min(listVoters(before).length, before.target.length),
        );
      }),
      { numRuns: scaled(RUNS) },
    );
  });

  it('reaches the target once its nodes are ready, also if all others have failed but a majority', async () => {
    await fc.assert(
      fc.property(anyInput, (start) => {
        const { members, target } = start;
        const votes = (id: string) => members.some((member) => member.id === id && member.isVoter);
        const others = members.filter(({ id }) => !target.includes(id));
        let input: MemberChangeInput = {
          ...start,
          members: [...others, ...target.map((id) => ({ id, isVoter: votes(id), isReady: true }))],
        };
        fc.pre(countReady(input) > countFailed(input));
        for (let count = 0; count < 20; count++) input = apply(input, findNextChange(input));
        expect(findNextChange(input)).toEqual({ kind: 'done' });
        expect(input.leader).toBe(target[0]);
        expect(input.members).toEqual(target.map((id) => ({ id, isVoter: true, isReady: true })));
      }),
      { numRuns: scaled(RUNS) },
    );
  });
});
