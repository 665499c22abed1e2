/** Two releases of a class, of which the second reverses an index over its entities and one of its table. */
import { cmd, index, type PageRequest, qry, ref, StateMachine, table } from 'decoraft';
import { type ListPage, MachineClient } from 'decoraft/generated/client';
import { defineOperations } from 'decoraft/generated/server';
import { defineRelease } from '../support/releases.js';

type Page = ListPage<{ readonly key: unknown }>;

const REQUEST = '{ after?: string; through?: string; limit: number }';
const TABLE = `machine Ladder
cmd place(rank: number): void
cmd addRow(rank: number): void
qry byRank($range: ${REQUEST}): unknown
qry joined(page: ${REQUEST}): unknown
qry ownRows(page: ${REQUEST}): unknown
qry otherRows(page: ${REQUEST}): unknown
qry mixed(page: ${REQUEST}): unknown
`;

export class Ladder extends StateMachine {
  protected rank = 0;
  protected rows = table<number, number, 'rank'>({ indexes: { rank: (rank) => rank } });

  @index byRank(): { key: number } {
    return { key: this.rank };
  }

  @cmd place(rank: number): void {
    this.rank = rank;
  }

  @cmd addRow(rank: number): void {
    this.rows.set(rank, rank);
  }

  @qry joined(page: PageRequest): Page {
    return ref(Ladder, 'ladders').byRank(page);
  }

  @qry ownRows(page: PageRequest): Page {
    const { items, next } = this.rows.index('rank').page(page);
    return { items: items.map(({ indexKey }) => ({ key: indexKey })), next };
  }

  @qry otherRows(page: PageRequest): Page {
    return ref(Ladder, 'ladders', '1').ownRows(page);
  }

  /** A mistake: it passes one cursor to two lists. */
  @qry mixed(page: PageRequest): Page {
    return { ...this.joined(page), ...this.ownRows(page) };
  }
}
defineRelease(defineOperations(Ladder, TABLE), undefined, { parts: { 'table rows.rank': 'rising' } });

export class ReversedLadder extends Ladder {
  protected override rows = table<number, number, 'rank'>({ indexes: { rank: (rank) => -rank } });

  override byRank(): { key: number } {
    return { key: -this.rank };
  }
}
defineRelease(ReversedLadder, Ladder, { parts: { 'table rows.rank': 'falling' } });

export class LadderClient extends MachineClient {
  protected static override readonly table = TABLE;
  static readonly indexes?: { readonly byRank: (page: PageRequest) => Promise<Page> };

  get live() {
    return this.liveQueries<Record<string, unknown>>({
      joined: 'session',
      ownRows: 'session',
      otherRows: 'session',
      mixed: 'session',
    });
  }

  place(rank: number): Promise<void> {
    return this.command('place', [rank]);
  }

  addRow(rank: number): Promise<void> {
    return this.command('addRow', [rank]);
  }

  joined(page: PageRequest): Promise<Page> {
    return this.query('joined', [page]);
  }

  ownRows(page: PageRequest): Promise<Page> {
    return this.query('ownRows', [page]);
  }

  otherRows(page: PageRequest): Promise<Page> {
    return this.query('otherRows', [page]);
  }

  mixed(page: PageRequest): Promise<Page> {
    return this.query('mixed', [page]);
  }
}
