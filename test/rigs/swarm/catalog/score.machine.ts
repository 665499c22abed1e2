import { cmd, index, qry, StateMachine } from 'decoraft';

export class Score extends StateMachine {
  private points = 0;

  @index ranking(): { key: number } {
    return { key: this.points };
  }

  @cmd add(points: number): void {
    this.points += points;
  }

  @cmd clear(): void {
    this.destroy();
  }

  @qry total(): number {
    return this.points;
  }
}
