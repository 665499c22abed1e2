import { relative } from 'pathe';
import type { Node, Project, SourceFile, ts } from 'ts-morph';
import type { Finding, Position } from '../problem.js';

/** Returns the position of a node, relative to the directory of the run. */
export type Locate = (node: Node) => Position;

export function locateFrom(cwd: string): Locate {
  return (node) => {
    const file = node.getSourceFile();
    const { line, column } = file.getLineAndColumnAtPos(node.getStart());
    return { file: relative(cwd, file.getFilePath()), line, column };
  };
}

/**
 * The same for compiler nodes instead of ts-morph nodes. `at` is an offset in the file; by default the start
 * of the node.
 */
export type LocateNode = (node: ts.Node, at?: number) => Position;

export function locateNodeFrom(cwd: string): LocateNode {
  return (node, at = node.getStart()) => {
    const file = node.getSourceFile();
    const { character, line } = file.getLineAndCharacterOfPosition(at);
    return { file: relative(cwd, file.fileName), line: line + 1, column: character + 1 };
  };
}

/** Returns the syntax errors of a file. Classes of such a file may lack members. */
export function readSyntaxErrors(project: Project, file: SourceFile, cwd: string): readonly Finding[] {
  return project
    .getProgram()
    .getSyntacticDiagnostics(file)
    .map((diagnostic) => {
      const { line, column } = file.getLineAndColumnAtPos(diagnostic.getStart());
      const message = diagnostic.getMessageText();
      return {
        code: 'syntax-error',
        position: { file: relative(cwd, file.getFilePath()), line, column },
        subject: '',
        message: typeof message === 'string' ? message : message.getMessageText(),
        remedy: 'Make the file compile, then generate again.',
      };
    });
}
