import { cmd, StateMachine } from 'decoraft';

type Constructor = abstract new (...args: any[]) => StateMachine;

interface Limits {
  readonly length: number;
  readonly banned: readonly string[];
}

function Limited<Parent extends Constructor>(Base: Parent, limits: Limits, clean: (text: string) => string) {
  const isShort = (text: string) => text.length < limits.length;
  abstract class Limiting extends Base {
    @cmd accepts(text: string): boolean {
      return isShort(text) && !limits.banned.includes(clean(text));
    }
  }
  return Limiting;
}

const prefix = (length: number) => (text: string) => text.slice(0, length);

export class FineMixin extends Limited(StateMachine, { length: 9, banned: [] }, prefix(3)) {}
