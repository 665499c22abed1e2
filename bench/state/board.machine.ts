/** The machines of `views.ts`. */
import { qry, StateMachine } from 'decoraft';

const createCards = () =>
  Array.from({ length: 500 }, (_, id) => ({ id, title: `card ${id}`.padEnd(50, '.'), lane: id % 10 }));

export const QUERIES: Record<string, (board: Board) => unknown> = {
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

export class Board extends StateMachine {
  name = 'board';
  version = 1;
  cards = createCards();

  @qry read(query: string): unknown {
    return QUERIES[query]!(this);
  }
}

export class BareBoard extends Board {
  static readonly $withoutRollback = true;
}
