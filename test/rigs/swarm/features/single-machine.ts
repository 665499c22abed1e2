import { drawLeaseReads } from '../conditions.js';
import type { Feature } from '../feature.js';
import { ledgerFacts } from '../ledger/ledger-facts.js';
import { Ledger } from '../ledger/ledger.js';
import { LedgerUser } from '../ledger/workload.js';

/** A key-value store with events, whose history must be linearizable. */
export const singleMachine: Feature = {
  name: 'single-machine',
  create({ draws, has, note }) {
    // In a world with a hostile user, one honest client has quotas too, which refuse large commands.
    const allowsLarge = !has('entities') && !has('drains') && draws.get('hostile') === 0;
    const options = {
      largeShare: draws.sometimes('largeShare', allowsLarge ? 0.05 : 0, [0.3]),
      readers: draws.sometimes('readers', 0.25, [2]),
      refusedShare: draws.number('refusedShare', [0.03], [0.2]),
      timeoutMs: draws.number('timeoutMs', [10_000], [250, 250, 1_000]),
      exact: drawLeaseReads(draws) ? 'lease' : 'linearizable',
      onWritten: note,
    } as const;
    return {
      machines: { ledger: () => new Ledger() },
      checks: [ledgerFacts],
      use: (context) => new LedgerUser(context, options),
    };
  },
};
