/**
 * Returns the path or URL of the file that has called the running function `callee`; by default, this one. Takes
 * the place of `import.meta`, which is a syntax error in CommonJS. Jest converts our modules to that too.
 */
export function findCallerFile(callee: Function = findCallerFile): string | undefined {
  const original: unknown = Reflect.get(Error, 'prepareStackTrace');
  const trace: { stack?: readonly { getScriptNameOrSourceURL?(): string | null }[] } = {};
  Reflect.set(Error, 'prepareStackTrace', (_error: Error, frames: unknown) => frames);
  try {
    Error.captureStackTrace(trace, callee);
    return trace.stack?.[0]?.getScriptNameOrSourceURL?.() ?? undefined;
  } finally {
    Reflect.set(Error, 'prepareStackTrace', original);
  }
}
