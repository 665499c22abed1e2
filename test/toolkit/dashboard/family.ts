/** Two releases of a workflow with children. The first has a bug in place of the instruction `crash`. */
import type { Steps } from 'decoraft/workflows';
import { defineRelease } from '../../support/releases.js';
import { Hall, Script } from '../../features/workflows/generated/operations.js';
import type { Instruction } from '../../features/workflows/shop.machine.js';

export class Family extends Script {
  /** `loop` starts that many children, which run the remaining instructions. */
  override *run(...instructions: Instruction[]): Steps<unknown[]> {
    const [first, ...rest] = instructions;
    if (first?.[0] === 'loop') {
      const ids = Array.from({ length: first[1] }, (_, at) => `${this.key}.${at}`);
      return yield* this.all(ids.map((id) => this.child(Script, 'scripts', id).run(...rest)));
    }
    if (first?.[0] !== 'crash') return yield* super.run(...instructions);
    const hall = this.asSystem.call(Hall, 'halls', this.key);
    yield* hall.reserve(this.chooseSeat()).withUndo(() => hall.release('A1'));
    return [this.readReceipt([])];
  }

  protected chooseSeat(): string {
    return 'A1';
  }

  protected readReceipt(receipts: string[]): number {
    return receipts[0]!.length;
  }
}
defineRelease(Family);

/** Does not replay the run `odd`. */
export class CorrectedFamily extends Family {
  protected override chooseSeat(): string {
    return this.key === 'odd' ? 'B2' : 'A1';
  }

  protected override readReceipt(): number {
    return 0;
  }
}
defineRelease(CorrectedFamily, Family);
