import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ActiveReplica } from '../../../../test/support/active-replica.js';
import { scaled, SEED } from '../../../../test/support/seeds.js';
import { seededRandom } from '../../src/toolkit/base/index.js';
import {
  encodeProposal,
  encodeTimestampedProposal,
  getOpenedSession,
  machineId,
  operationId,
  type Proposal,
} from '../../src/toolkit/protocol/index.js';
import { decodeValue, encodeValue } from '../../src/toolkit/rpc/index.js';
import type { Replica } from '../../src/toolkit/state-machine/index.js';
import { HOSTILE } from '../../src/testing/hostile/client.js';
import { HostileMessages } from '../../src/testing/hostile/messages.js';
import { TARGET, Target } from '../../src/testing/hostile/target.js';

function createReplica(): Replica {
  const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue });
  replica.register(TARGET, new Target());
  return replica;
}

// Found by the property test: the commit visited every index of the new array.
it('a command that writes the largest index of a new array is refused at once', () => {
  const replica = createReplica();
  const propose = (proposal: Proposal) => {
    const index = replica.appliedIndex + 1;
    return replica.apply({
      index,
      term: 1,
      data: encodeTimestampedProposal(index, encodeProposal(proposal), HOSTILE),
    });
  };
  const session = getOpenedSession(propose({ kind: 'open-session', timeoutMs: 5_000 }), decodeValue);
  const args = encodeValue(['a', 2 ** 32 - 2, null, false]).slice();
  const calls = Array.from({ length: 10 }, () => ({
    machine: machineId(TARGET),
    operation: operationId('put'),
    args,
  }));
  const { replies } = propose({ kind: 'command', origin: { session, sequence: 1, acknowledged: 0 }, calls });
  expect(replies?.map(({ outcome }) => outcome.kind)).toEqual(Array(10).fill('error'));
});

const anyInteger = fc.oneof(fc.nat(12), fc.maxSafeNat());

/** Proposals of nodes, whose fields no leader checks. */
const anyOwnProposal = fc.oneof(
  fc.record({ kind: fc.constant('expire-sessions'), sessions: fc.array(anyInteger) }),
  fc.record({
    kind: fc.constant('events-seen'),
    places: fc.array(
      fc.record({
        position: fc.record({ index: anyInteger, ordinal: fc.nat() }),
        subscriptions: fc.array(anyInteger),
      }),
      { maxLength: 2 },
    ),
  }),
  fc.record({
    kind: fc.constant('configure'),
    onlyFirst: fc.boolean(),
    limits: fc.dictionary(
      fc.constantFrom(
        'sessions',
        'cachedReplies',
        'subscriptions',
        'pendingEvents',
        'pendingEventBytes',
        'timers',
      ),
      fc.constantFrom(1, 2, 0xffff_ffff),
    ),
  }),
) as fc.Arbitrary<Proposal>;

it(
  'any decodable proposals, even those that a leader would refuse, leave a snapshot that restores to the same hash',
  { tags: 'sampled', timeout: scaled(180_000) },
  async () => {
    const steps = fc.array(anyOwnProposal, { maxLength: 3 });
    const property = fc.property(
      fc.nat(),
      fc.integer({ min: 1, max: 30 }),
      steps,
      (seed, length, ofNodes) => {
        const own = [...ofNodes];
        const random = seededRandom(seed);
        const messages = new HostileMessages(random);
        const replica = createReplica();
        const apply = (proposal: Proposal, ...replicas: Replica[]): void => {
          const index = replica.appliedIndex + 1;
          const data = encodeTimestampedProposal(index * 50, encodeProposal(proposal), HOSTILE);
          for (const each of replicas) {
            const applied = each.apply({ index, term: 1, data });
            if (applied.outcome.kind === 'value') messages.noteApplied(proposal, applied);
          }
        };
        apply({ kind: 'open-session', timeoutMs: 5_000 }, replica);
        for (let left = length; left > 0; left--)
          apply((random() < 0.1 && own.pop()) || messages.drawProposal(), replica);
        const restored = createReplica();
        restored.restore(replica.snapshot());
        expect(restored.stateHash()).toBe(replica.stateHash());
        apply(messages.drawProposal(), replica, restored);
        expect(restored.stateHash()).toBe(replica.stateHash());
      },
    );
    await fc.assert(property, { numRuns: scaled(1_000), seed: SEED });
  },
);
