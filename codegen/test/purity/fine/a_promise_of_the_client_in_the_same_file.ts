import { cmd, StateMachine } from 'decoraft';

export class FineAwait1 extends StateMachine {
  private value = 0;

  @cmd set(value: number): void {
    this.value = value;
  }
}

export async function main(set: (value: number) => Promise<void>): Promise<void> {
  await Promise.all([set(1), set(2)]);
}
