/** Releases of one class, without the generator. */
import { cmd, index, qry, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/generated/server';
import { type IndexQuery, MachineClient } from 'decoraft/generated/client';
import { defineRelease } from '../../../support/releases.js';

export const PLAIN = 'machine Score\ncmd add(points: number): void\ncmd clear(): void\nqry total(): number\n';
export const RANKED = `${PLAIN}qry ranking($range: { after?: string; through?: string; reverse?: boolean; limit: number }): unknown\n`;

export class Score extends StateMachine {
  protected points: number[] = [];

  @cmd add(points: number): void {
    this.points.push(points);
  }

  @cmd clear(): void {
    this.destroy();
  }

  @qry total(): number {
    return this.points.reduce((sum, each) => sum + each, 0);
  }
}
defineRelease(defineOperations(Score, PLAIN));

export class Ranked extends Score {
  @index ranking(): { key: number } | undefined {
    return { key: this.total() };
  }
}
defineRelease(defineOperations(Ranked, RANKED), Score);

export class Inverted extends Ranked {
  override ranking(): { key: number } {
    return { key: -this.total() };
  }
}
defineRelease(Inverted, Ranked);

export class ScoreClient extends MachineClient {
  protected static override readonly table = RANKED;
  static readonly indexes?: { readonly ranking: IndexQuery<{ key: number }> };

  add(points: number): Promise<void> {
    return this.command('add', [points]);
  }

  clear(): Promise<void> {
    return this.command('clear', []);
  }

  total(): Promise<number> {
    return this.query('total', []);
  }
}
