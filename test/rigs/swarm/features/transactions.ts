import { hasCode, type Random } from 'decoraft/internal/base';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, createViolation, type Feature, follow, listReplicas, sum } from '../feature.js';
import { Purse } from '../links/generated/operations.js';
import { requestAtLeaders } from '../links/leaders.js';
import { createRepairStep } from '../links/linked-repairs.js';
import { type Ending, FIRST_CENTS, PURSES, type Statement, WITNESS } from '../links/purse.machine.js';
import { createErasure } from './erasures.js';

const TOTAL = FIRST_CENTS * PURSES.length;
const ENDINGS: readonly Ending[] = ['succeeds', 'succeeds', 'succeeds', 'succeeds', 'throws', 'caught'];

interface Transfer {
  readonly id: number;
  /** The payer, and then the receivers. */
  readonly keys: readonly string[];
  readonly ending: Ending;
}

/**
 * Transfers pass through chains of purses, by nested calls. Each changes all its purses or none, and no query sees it
 * halfway. Some fail in the last receiver, or because they return to a purse whose command is running. With the
 * feature `repairs`, the operator adds transfers by repairs. With `erasures`, it erases a receiver of the transfers.
 */
export const transactions: Feature = {
  name: 'transactions',
  needs: ['entities'],
  excludes: ['splits'],
  create(run) {
    const { count, fail, has, note, random: draw } = run;
    const repair = createRepairStep(run, 'purses');
    /** Whether each transfer has succeeded. Lacks those with an unknown outcome. */
    const outcomes = new Map<Transfer, boolean>();
    const audited = new Map<string, Statement>();
    /** The IDs of the transfers that had ended before an acknowledged erasure of the witness began. */
    const erasedIds = new Set<number>();
    const payMethod = has('erasures') ? 'payWithWitness' : 'pay';
    let lastId = 0;
    const listBooked = (id: number): readonly string[] =>
      PURSES.filter((key) => audited.get(key)!.lines.some(([line]) => line === id));
    function payByRepair(stage: Stage, transfer: Transfer): void {
      const { ending, id, keys } = transfer;
      const onRepaired = () => outcomes.set(transfer, true);
      repair(stage, { key: keys[0]!, method: 'pay', args: [id, 10, keys.slice(1), ending], onRepaired });
    }
    function eraseWitness(stage: Stage): void {
      const ended = [...outcomes.keys()];
      requestAtLeaders(stage, 'purses', 'erase', async (_, { proposer }) => {
        const { index } = await proposer.proposeOwn(createErasure('purses', WITNESS));
        for (const { id } of ended) erasedIds.add(id);
        count('erased', String(index));
      });
    }
    function trySplit(stage: Stage): void {
      const raft = listReplicas(stage).find(({ machines }) => machines.has('purses'));
      if (!raft) return;
      const { group, id } = raft;
      stage.operator.request(stage.cluster.node(id)!, 'refused split', async (_, node) => {
        try {
          await node.splitGroup(group);
          fail(createViolation('links-forbid-splits', `${group} has purses, but was split`));
        } catch (thrown) {
          if (!String(thrown).includes('needs all entities in one group')) throw thrown;
          count('refused-split', String(stage.world.nowMs));
        }
      });
    }
    return {
      machines: { purses: () => entities(Purse) },
      use({ client, random }) {
        const live = call(client, 'purses', choose(random, PURSES)).watch<number[]>('balances');
        follow(live, fail, ({ value }) => {
          if (value && sum(value) !== TOTAL)
            fail(createViolation('totals-never-move', `a live query shows the balances ${value.join()}`));
        });
        async function pay(transfer: Transfer): Promise<void> {
          const { ending, id, keys } = transfer;
          const isValid = ending === 'succeeds' && new Set(keys).size === keys.length;
          try {
            await call(client, 'purses', keys[0]).run(payMethod, id, 10, keys.slice(1), ending);
          } catch (thrown) {
            const isRefusal = hasCode(thrown, 'CommandRejected') || hasCode(thrown, 'InvalidArgument');
            const isFault = has('containment') && hasCode(thrown, 'ResourceExhausted');
            if (!isFault && (isValid || !isRefusal)) throw thrown;
            outcomes.set(transfer, false);
            return count(isFault ? 'fault' : 'refused', String(id));
          }
          check(isValid, 'failed-calls-fail-commands', `${JSON.stringify(transfer)} has succeeded`);
          outcomes.set(transfer, true);
          count('paid', String(id));
          note();
        }
        async function readTotal(): Promise<void> {
          const balances = await call(client, 'purses', choose(random, PURSES)).read<number[]>('balances');
          check(
            sum(balances) === TOTAL,
            'totals-never-move',
            `a query shows the balances ${balances.join()}`,
          );
        }
        return {
          round: () => (random() < 0.8 ? pay(drawTransfer(random, ++lastId)) : readTotal()),
          verify() {
            for (const [transfer, hasSucceeded] of outcomes) {
              const booked = listBooked(transfer.id).join();
              const expected = hasSucceeded ? transfer.keys.toSorted().join() : '';
              const finding = `${JSON.stringify(transfer)} is booked in [${booked}], not in [${expected}]`;
              check(booked === expected, 'transactions-are-whole', finding);
            }
            for (const [id] of audited.get(WITNESS)!.lines) {
              check(!erasedIds.has(id), 'erasures-last', `the witness still has transfer ${id}`);
              check(
                listBooked(id).length > 0,
                'transactions-are-whole',
                `only the witness has transfer ${id}`,
              );
            }
            const shown = live.current?.join();
            const balances = PURSES.map((key) => audited.get(key)!.cents).join();
            check(shown === balances, 'live-queries-converge', `a live join has ${shown}, not ${balances}`);
          },
        };
      },
      operate(stage) {
        // Only a cluster with placement could split.
        if (has('drains') && draw() < 0.05) trySplit(stage);
        if (has('erasures') && draw() < 0.25) eraseWitness(stage);
        if (has('repairs') && draw() < 0.5) payByRepair(stage, drawTransfer(draw, ++lastId));
      },
      async audit(client) {
        for (const key of [...PURSES, WITNESS])
          audited.set(key, await call(client, 'purses', key).read<Statement>('read'));
        for (const [key, statement] of audited) checkStatement(key, statement);
        checkBooks([...audited.values()]);
      },
    };
  },
};

/** One transfer in ten may name a purse twice. */
function drawTransfer(random: Random, id: number): Transfer {
  const drawn = Array.from({ length: choose(random, [2, 2, 3, 5]) }, () => choose(random, PURSES));
  const distinct = [...new Set(drawn)];
  const keys = distinct.length < 2 || random() < 0.1 ? drawn : distinct;
  return { id, keys, ending: choose(random, ENDINGS) };
}

/** The field, the rows and the timers of a purse have had the same transfers. */
function checkStatement(key: string, { cents, confirmed, lines }: Statement): void {
  const booked = FIRST_CENTS + sum(lines.map(([, amount]) => amount));
  check(cents === booked, 'transactions-are-whole', `${key} has ${cents} cents, but its rows have ${booked}`);
  const ids = lines.map(([id]) => id).join();
  const fired = confirmed.toSorted((one, other) => one - other).join();
  check(ids === fired, 'transactions-are-whole', `${key} has the rows ${ids}, but the timers ${fired}`);
}

function checkBooks(statements: readonly Statement[]): void {
  const totals = new Map<number, number>();
  for (const [id, cents] of statements.flatMap(({ lines }) => lines))
    totals.set(id, (totals.get(id) ?? 0) + cents);
  for (const [id, cents] of totals)
    check(cents === 0, 'money-is-conserved', `transfer ${id} has created ${cents} cents`);
}
