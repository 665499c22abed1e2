import { defineUncompiled } from '../../../../support/releases.js';
import { Plain } from './generated/operations.js';
import { NEVER } from './plain.machine.js';

/** The expected behaviour: it needs no rollback, because it throws before its first step. */
export class Reference extends Plain {
  static readonly $withoutRollback = true;

  override run(seed: number, failAt: number): string {
    return super.run(seed, failAt === NEVER ? NEVER : 0);
  }
}
defineUncompiled(Reference);
