import { ts } from 'ts-morph';

/** A comment that starts with `decoraft-allow` or `decoraft-keep-loaded`. */
export interface Comment {
  readonly kind: 'allow' | 'keep-loaded';
  readonly file: ts.SourceFile;
  readonly at: number;
  /** The rest of its line. */
  readonly text: string;
}

const COMMENT = /\/[/*]+\s*decoraft-(allow|keep-loaded)\b([^\r\n]*)/g;

const commentsByFile = new WeakMap<ts.SourceFile, readonly Comment[]>();

export function findComments(file: ts.SourceFile, kind: Comment['kind']): readonly Comment[] {
  if (!commentsByFile.has(file)) commentsByFile.set(file, readComments(file));
  return commentsByFile.get(file)!.filter((comment) => comment.kind === kind);
}

function readComments(file: ts.SourceFile): readonly Comment[] {
  const comments = Array.from(file.text.matchAll(COMMENT), (match) => ({
    kind: match[1] as Comment['kind'],
    file,
    at: match.index,
    text: match[2]!.replace(/\*\/.*$/, ''),
  }));
  return comments.filter(({ at }) => !isWithinLiteral(file, at));
}

function isWithinLiteral(file: ts.SourceFile, at: number): boolean {
  const find = (node: ts.Node): ts.Node =>
    ts.forEachChild(node, (child) => (child.getStart() <= at && at < child.end ? find(child) : undefined)) ??
    node;
  const deepest = find(file);
  return (
    ts.isStringLiteralLike(deepest) ||
    ts.isTemplateHead(deepest) ||
    ts.isTemplateMiddleOrTemplateTail(deepest) ||
    ts.isRegularExpressionLiteral(deepest)
  );
}
