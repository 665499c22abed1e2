/**
 * Shares parsed declaration files among the compiler projects of a process, as the language server of TypeScript
 * does. Each `tsconfig.json` has its own project, which would spend most of its first run on the same libraries.
 */
import { statSync } from 'node:fs';
import type { Project, ts } from 'ts-morph';

/** The internal method through which ts-morph adds a file that is already parsed. */
interface AdoptingProject {
  readonly _context: {
    readonly compilerFactory: {
      getSourceFile(file: ts.SourceFile, options: { markInProject: boolean }): unknown;
    };
  };
}

interface ParsedFile {
  readonly file: ts.SourceFile;
  /** Undefined for the libraries that are built into ts-morph. */
  readonly changeTime: number | undefined;
}

const DECLARATION_FILE = /\.d\.[cm]?ts$/;

/** By target and path. The target is the only option that ts-morph passes to the parser. */
const parsedFiles = new Map<string, ParsedFile>();

/** Returns the `getSourceFile` for the compiler host of a project. */
export function shareDeclarations(project: Project, host: ts.CompilerHost): ts.CompilerHost['getSourceFile'] {
  return (path, options) => {
    if (!DECLARATION_FILE.test(path) || project.getSourceFile(path)) return host.getSourceFile(path, options);
    const key = `${project.getCompilerOptions().target} ${path}`;
    const changeTime = readChangeTime(path);
    const parsed = parsedFiles.get(key);
    if (parsed && parsed.changeTime === changeTime) {
      const { compilerFactory } = (project as unknown as AdoptingProject)['_context'];
      compilerFactory.getSourceFile(parsed.file, { markInProject: false });
      return parsed.file;
    }
    const file = host.getSourceFile(path, options);
    if (file) parsedFiles.set(key, { file, changeTime });
    return file;
  };
}

export function readChangeTime(path: string): number | undefined {
  return statSync(path, { throwIfNoEntry: false })?.ctimeMs;
}
