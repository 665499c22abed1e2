/** Reads the classes that code reaches with `ref`, as far as a split depends on them. */
import { UNKNOWN_LINK } from 'decoraft/internal/protocol';
import { ts } from 'ts-morph';
import type { CodeModel } from '../../model.js';
import { unwrap } from './syntax.js';

/** A class of entities that a module without sources may call with `ref`. */
export interface ModuleReceiver {
  readonly className: string;
  readonly registeredName: string | undefined;
  readonly partitioned: CodeModel['partitioned'] | undefined;
}

const IMPORTS_REF = /\bimport\s*\{[^}]*\bref\b[^}]*\}\s*from\s*['"]decoraft['"]/;

/** Returns the value of `static partitioned`: false without a declaration, and `undefined` unless it is a literal. */
export function readPartitioned(declaration: ts.Node | undefined): CodeModel['partitioned'] | undefined {
  if (!declaration) return false;
  const value = findValue(declaration);
  if (value?.kind === ts.SyntaxKind.TrueKeyword) return true;
  if (value?.kind === ts.SyntaxKind.FalseKeyword) return false;
  return readText(declaration) === 'root' ? 'root' : undefined;
}

/** Returns the named classes of entities in a file of JavaScript that imports `ref`; none for any other file. */
export function listModuleReceivers(path: string, text: string): readonly ModuleReceiver[] {
  if (!IMPORTS_REF.test(text)) return [];
  const receivers: ModuleReceiver[] = [];
  function visit(node: ts.Node): void {
    const receiver = ts.isClassLike(node) && readReceiver(node);
    if (receiver) receivers.push(receiver);
    ts.forEachChild(node, visit);
  }
  visit(ts.createSourceFile(path, text, ts.ScriptTarget.Latest, true));
  const unknown = { className: UNKNOWN_LINK, registeredName: undefined, partitioned: undefined };
  return receivers.length > 0 ? receivers : [unknown];
}

function readReceiver(node: ts.ClassLikeDeclaration): ModuleReceiver | undefined {
  const findMember = (name: string): ts.Node | undefined =>
    node.members.find((member) => member.name?.getText() === name);
  const registeredName = readText(findMember('entities'));
  if (registeredName === undefined) return undefined;
  return {
    className: ts.getNameOfDeclaration(node)?.getText() ?? UNKNOWN_LINK,
    registeredName,
    partitioned: readPartitioned(findMember('partitioned')),
  };
}

function readText(member: ts.Node | undefined): string | undefined {
  const value = member && findValue(member);
  return value && ts.isStringLiteralLike(value) ? value.text : undefined;
}

function findValue(member: ts.Node): ts.Node | undefined {
  return ts.isPropertyDeclaration(member) && member.initializer ? unwrap(member.initializer) : undefined;
}
