import { CacheBudget } from 'decoraft/internal/state-machine';
import { onTestFinished } from 'vitest';

const { trim } = CacheBudget.prototype;

/** Until the test ends, only the latest entity stays awake. For helpers without a setting, such as `testMachine`. */
export function emptyCaches(): void {
  CacheBudget.prototype.trim = function (this: CacheBudget) {
    trim.call(Object.assign(this, { maxBytes: 0 }));
  };
  onTestFinished(() => void (CacheBudget.prototype.trim = trim));
}
