/**
 * Detects objects from another copy of this package, which a workspace or a bundler may load. Each copy has its own
 * classes and registries, so such objects would fail later, with errors that hide the cause.
 */
import { findCallerFile } from './caller-file.js';
import { DecoraftError } from './errors.js';

/** The property of a class that describes its copy. Other versions read it too. */
const COPY = /* @__PURE__ */ Symbol.for('decoraft.copy');
/** The ID is a symbol, because a proxy around a connection may wrap each object and function that it returns. */
const THIS_COPY = { id: /* @__PURE__ */ Symbol('copy'), locate: locateCopy };

function locateCopy(): string {
  return findCallerFile()?.replace(/(\/decoraft)\/dist\/.*/, '$1') ?? 'an unknown file';
}

/** Lets {@link assertSameCopy} check the instances of a class and of its subclasses. */
export function markCopy(prototype: object): void {
  Object.defineProperty(prototype, COPY, { value: THIS_COPY });
}

/** @throws DecoraftError `InvalidArgument` if another copy has marked the class of `value`. */
export function assertSameCopy(value: unknown, name: string): void {
  const other = (value as { readonly [COPY]?: typeof THIS_COPY } | undefined)?.[COPY];
  if (!other || other.id === THIS_COPY.id) return;
  throw new DecoraftError(
    'InvalidArgument',
    `two copies of decoraft are loaded: ${name} comes from ${other.locate()}, but was passed to ${locateCopy()}; ` +
      'keep only one, see "Two copies of Decoraft" in docs/start/install.md',
  );
}
