/** Makes up for the compiler of ts-morph, which may be older than that of the user. */
import { type Project, ts } from 'ts-morph';

type GetSourceFile = ts.CompilerHost['getSourceFile'];

const NEWEST_LIBRARY = 'lib.esnext.d.ts';

/** Node.js 26 has this function. Without its type, no check would see the values that it yields. */
const MISSING_DECLARATIONS = `
interface IteratorConstructor {
  concat<Items extends unknown[]>(
    ...iterables: { [At in keyof Items]: Iterable<Items[At]> }
  ): IteratorObject<Items[number], undefined>;
}`;

/** The same object for all programs, so that the compiler can reuse its work. */
let completed: ts.SourceFile | undefined;

/**
 * The compiler drops a `lib` or `target` such as `es2026`, and has an older default `target`. In each of these cases,
 * `esnext` is the closest that it has.
 */
export function addNewestLibrary(project: Project): void {
  const { lib, target = ts.ScriptTarget.ESNext } = project.getCompilerOptions();
  const hasDroppedLibrary = project
    .getConfigFileParsingDiagnostics()
    .some(({ compilerObject }) =>
      ts.flattenDiagnosticMessageText(compilerObject.messageText, '').includes('--lib'),
    );
  project.compilerOptions.set({
    target,
    ...(lib && hasDroppedLibrary && { lib: [...lib, NEWEST_LIBRARY] }),
  });
}

export function completeNewestLibrary(getSourceFile: GetSourceFile): GetSourceFile {
  return (path, options) => {
    const file = getSourceFile(path, options);
    if (!file || !path.endsWith(`/${NEWEST_LIBRARY}`)) return file;
    return (completed ??= ts.createSourceFile(path, file.text + MISSING_DECLARATIONS, options, true));
  };
}
