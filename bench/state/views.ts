/**
 * `npm run bench -- views`: the CPU time of queries on a bare replica, with the encoding of their results. Compares
 * read-only views with real objects, which only a machine without rollback has. The two take turns, and the median counts.
 */
import { qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { machineId, operationId } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { ActiveReplica } from '../../test/support/active-replica.js';
import { median } from '../support/quantiles.js';

const ROUNDS = 21;
const ROUND_MS = 50;

const createCards = () =>
  Array.from({ length: 500 }, (_, id) => ({ id, title: `card ${id}`.padEnd(50, '.'), lane: id % 10 }));

const QUERIES: Record<string, (board: Board) => unknown> = {
  'return two fields': ({ name, version }) => ({ name, version }),
  'return 500 objects': ({ cards }) => cards,
  'filter 500 objects': ({ cards }) => cards.filter(({ lane }) => lane === 0),
  'sort 500 objects': ({ cards }) => cards.toSorted((one, other) => one.lane - other.lane),
  'spread 500 objects': ({ cards }) => cards.map((card) => ({ ...card, lane: 0 })),
  'clone 500 objects': ({ cards }) => structuredClone(cards),
  'loop over 500 objects': ({ cards }) => {
    let sum = 0;
    for (const { lane } of cards) sum += lane;
    return sum;
  },
};

class Board extends StateMachine {
  name = 'board';
  version = 1;
  cards = createCards();

  @qry read(query: string): unknown {
    return QUERIES[query]!(this);
  }
}

class BareBoard extends Board {
  static readonly $withoutRollback = true;
}

const replica = new ActiveReplica({ encode: encodeValue, decode: decodeValue });
for (const [name, type] of Object.entries({ views: Board, real: BareBoard })) {
  defineOperations(type, `\nmachine ${type.name}\nqry read(query: string): unknown\n`);
  replica.register(name, new type());
}

/** Returns the microseconds of one call. */
function measure(machine: string, query: string): number {
  const call = { machine: machineId(machine), operation: operationId('read'), args: encodeValue([query]) };
  const start = process.cpuUsage();
  let count = 0;
  for (const endMs = Date.now() + ROUND_MS; Date.now() < endMs; count++) {
    const outcome = replica.query(call);
    if (outcome.kind === 'error') throw new Error(outcome.message);
  }
  const { system, user } = process.cpuUsage(start);
  return (system + user) / count;
}

for (const query of Object.keys(QUERIES)) {
  const rounds = Array.from({ length: ROUNDS }, () => ({
    real: measure('real', query),
    views: measure('views', query),
  }));
  const format = (side: 'real' | 'views'): string => median(rounds.map((round) => round[side])).toFixed(1);
  console.log(`${query.padEnd(22)} real ${format('real')} µs, views ${format('views')} µs`);
}
