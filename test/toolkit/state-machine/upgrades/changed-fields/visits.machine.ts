import { cmd, qry, StateMachine } from 'decoraft';

/** Builds of one machine. */
abstract class Visits<Visit> extends StateMachine {
  protected readonly visits = new Map<string, Visit>();

  @cmd add(page: string): number {
    return this.visits.set(page, { count: 1 } as Visit).size;
  }

  @qry show(): string {
    return JSON.stringify([...this.visits]);
  }
}

export class First extends Visits<{ count: number }> {}

export class Listed extends Visits<{ count: number[] }> {}

export class Dated extends Visits<{ count: number; time: number }> {}

export class Wider extends Visits<{ count: number | string; note?: string }> {
  protected readonly total = 0;
}

export class OnlyWider extends Visits<{ count: number | string }> {}
