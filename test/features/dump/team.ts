/** Three versions of a class, which runs as entities and as a single machine. */
import { cmd, qry, StateMachine, table, type TimerId } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { defineMigration, defineRelease } from '../../support/releases.js';

export class Team extends StateMachine {
  budget = 0;
  fees = table<number, number>();
  prizes = new Map<string, number>();
  holds = new Map<string, TimerId>();
  log: string[] = [];

  @cmd fill(count: number): void {
    this.budget = 50;
    this.prizes.set('cup', 3);
    for (let member = 0; member < count; member++) this.fees.set(member, 2);
  }

  @cmd leave(member: number): void {
    this.fees.delete(member);
  }

  @cmd dissolve(): void {
    this.destroy();
  }

  @cmd hold(seat: string, delayMs: number): void {
    this.holds.set(seat, this.schedule(delayMs, 'expire', seat));
  }

  @cmd free(seat: string): boolean {
    return this.cancel(this.holds.get(seat)!);
  }

  @cmd expire(seat: string): void {
    this.send(Team, 'teams', 'zoo').note(`${seat} of ${this.context.principal.id}`);
  }

  @cmd note(text: string): void {
    this.log.push(text);
  }

  @qry read(): unknown {
    return { budget: this.budget, members: this.fees.size, log: this.log };
  }
}

const TEAM = `
machine Team
cmd fill(count: number): void
cmd leave(member: number): void
cmd dissolve(): void
cmd hold(seat: string, delayMs: number): void
cmd free(seat: string): boolean
cmd expire(seat: string): void
cmd note(text: string): void
qry read(): unknown
`;
const ROWS = '{ $table: Map<number, number> }';
const MAP = 'Map<string, number>';
const FIELDS = { budget: 'number', fees: ROWS, prizes: MAP, holds: MAP, log: 'string[]' };
defineRelease(defineOperations(Team, TEAM, { state: { fields: FIELDS } }));

/** Counts cents instead of euros. */
class TeamInCents extends Team {
  static override readonly migrateRows = { fees: (euros: number) => 100 * euros };

  override migrate({ budget, prizes }: Team): object {
    return {
      budget: 100 * budget,
      prizes: new Map(Array.from(prizes, ([name, euros]) => [name, 100 * euros])),
    };
  }
}
defineMigration(TeamInCents, Team);

/** Renames a table, and turns a Map into one. */
export class NewestTeam extends StateMachine {
  budget = 0;
  dues = table<number, number>();
  awards = table<string, number>();
  holds = new Map<string, TimerId>();

  override migrate({ prizes }: Team): object {
    return { awards: prizes };
  }

  @cmd expire(seat: string): void {
    this.holds.delete(seat);
  }

  @qry read(): unknown {
    return [this.budget, this.dues.get(0), this.awards.get('cup')];
  }
}
defineOperations(NewestTeam, 'machine NewestTeam\ncmd expire(seat: string): void\nqry read(): unknown', {
  state: { fields: { budget: 'number', dues: ROWS, awards: `{ $table: ${MAP} }`, holds: MAP } },
});
defineMigration(NewestTeam, TeamInCents, { renamed: { fees: 'dues' }, dropped: ['prizes', 'log'] });
