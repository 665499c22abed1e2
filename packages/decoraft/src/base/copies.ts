/**
 * Detects objects from another copy of this package, which a workspace or a bundler may load. Each copy has its own
 * classes and registries, so such objects would fail later, with errors that hide the cause.
 */
import { findCallerFile } from './caller-file.js';
import { DecoraftError } from './errors.js';

/** Other versions read this property too. Its value is the `locateCopy` of the copy that has defined the class. */
const COPY = /* @__PURE__ */ Symbol.for('decoraft.copy');

function locateCopy(): string {
  return findCallerFile()?.replace(/(\/decoraft)\/dist\/.*/, '$1') ?? 'an unknown file';
}

/** Lets {@link assertSameCopy} check the instances of a class and of its subclasses. */
export function markCopy(prototype: object): void {
  Object.defineProperty(prototype, COPY, { value: locateCopy });
}

/** @throws DecoraftError `InvalidArgument` if another copy has marked the class of `value`. */
export function assertSameCopy(value: unknown, name: string): void {
  const locateOther = (value as { readonly [COPY]?: () => string } | undefined)?.[COPY];
  if (!locateOther || locateOther === locateCopy) return;
  throw new DecoraftError(
    'InvalidArgument',
    `two copies of decoraft are loaded: ${name} comes from ${locateOther()}, but was passed to ${locateCopy()}; ` +
      'keep only one, see "Two copies of Decoraft" in docs/guide/install.md',
  );
}
