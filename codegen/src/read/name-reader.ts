/** Reads the name that a class states, as in `static readonly entities = 'notes'`, and finds calls that misuse it. */
import { Node, ts } from 'ts-morph';
import {
  listNames,
  type MisnamedCall,
  type NamingModel,
  type Registration,
  REGISTRATION_KINDS,
} from '../model.js';
import type { ClassChain } from './class-chain.js';
import { getName, isStatic } from './fingerprint/members.js';
import type { Locate } from './positions.js';

export const NO_NAMING: NamingModel = { registration: undefined, isInherited: false, faults: [] };

const FORMER_NAMES = 'formerNames';

/** Returns the declaration of a static member, which may be inherited. */
type FindStatic = (member: string) => ts.Node | undefined;

export function readNaming({ classes }: ClassChain, locate: Locate): NamingModel {
  const members = classes.flatMap((declaration) => declaration.getMembers());
  const find = (member: string) =>
    members.find(({ compilerNode }) => isStatic(compilerNode) && getName(compilerNode) === member);
  const stated = readRegistration((member) => find(member)?.compilerNode);
  const faults = [...REGISTRATION_KINDS, FORMER_NAMES].flatMap((member) => {
    const node = find(member);
    const kind = node && findFault(member, node.compilerNode, stated);
    return kind ? { kind, member, position: locate(node) } : [];
  });
  if (!stated) return { ...NO_NAMING, faults };
  const parameters = members.find((node) => Node.isConstructorDeclaration(node))?.getParameters() ?? [];
  const needsArguments = parameters.some((parameter) => !parameter.isOptional());
  return {
    registration: { ...stated, ...(needsArguments && { needsArguments }) },
    isInherited: find(stated.kind)?.getParent() !== classes[0],
    faults,
  };
}

function findFault(
  member: string,
  node: ts.Node,
  stated: Registration | undefined,
): NamingModel['faults'][number]['kind'] | undefined {
  if (member === stated?.kind) return undefined;
  if (member !== FORMER_NAMES) return readText(node) === undefined ? 'unreadable' : 'second-name';
  if (!readTexts(node)) return 'unreadable';
  return !stated || stated.kind === 'service' ? 'needless-former-names' : undefined;
}

/** Returns the name that a class states, given the type of the class itself. A union of classes has none. */
export function findRegistration(type: ts.Type): Registration | undefined {
  return type.isUnion()
    ? undefined
    : readRegistration((member) => type.getProperty(member)?.valueDeclaration);
}

function readRegistration(find: FindStatic): Registration | undefined {
  for (const kind of REGISTRATION_KINDS) {
    const name = readText(find(kind));
    if (name === undefined) continue;
    const formerNames = readTexts(find(FORMER_NAMES)) ?? [];
    return { kind, name, ...(formerNames.length > 0 && { formerNames }) };
  }
  return undefined;
}

function readText(member: ts.Node | undefined): string | undefined {
  const value = findValue(member);
  return value && ts.isStringLiteralLike(value) ? value.text : undefined;
}

function readTexts(member: ts.Node | undefined): readonly string[] | undefined {
  const value = findValue(member);
  if (!value || !ts.isArrayLiteralExpression(value)) return undefined;
  const items = [...value.elements];
  return items.every(ts.isStringLiteralLike) ? items.map(({ text }) => text) : undefined;
}

/** Only a readonly field without a written type has its value as its type, against which calls are compiled. */
function findValue(member: ts.Node | undefined): ts.Expression | undefined {
  if (!member || !ts.isPropertyDeclaration(member) || member.type) return undefined;
  const modifiers = member.modifiers?.map(({ kind }) => kind) ?? [];
  const hiding = [ts.SyntaxKind.PrivateKeyword, ts.SyntaxKind.ProtectedKeyword, ts.SyntaxKind.DeclareKeyword];
  if (!modifiers.includes(ts.SyntaxKind.ReadonlyKeyword) || modifiers.some((kind) => hiding.includes(kind)))
    return undefined;
  const value = member.initializer;
  return value && ts.isAsExpression(value) && ts.isConstTypeReference(value.type) ? value.expression : value;
}

/** Checks the argument after the class in a call of `ref`, `send` or a step. See `completeAddress` of the runtime. */
export function findMisnamedCall(
  call: ts.CallExpression,
  stated: Registration,
  checker: ts.TypeChecker,
): readonly MisnamedCall[] {
  const passed = listLiterals(call.arguments[1], checker);
  const isKey = stated.kind === 'entities' && call.arguments.length === 2;
  const isWrong = (text: string) => (isKey ? listNames(stated).includes(text) : text !== stated.name);
  const code = isKey ? 'name-as-key' : 'name-mismatch';
  return passed.some(isWrong) ? [{ code, text: call.getText(), statedName: stated.name }] : [];
}

/** Checks the name in `this.service<Class>(name)`. The compiler cannot, because that type has no static members. */
export function findMisnamedService(
  call: ts.CallExpression,
  checker: ts.TypeChecker,
): readonly MisnamedCall[] {
  const [service] = call.typeArguments ?? [];
  const symbol = service && checker.getTypeFromTypeNode(service).getSymbol();
  const stated = symbol && findRegistration(checker.getTypeOfSymbol(symbol));
  if (!stated || listLiterals(call.arguments[0], checker).every((text) => text === stated.name)) return [];
  return [{ code: 'name-mismatch', text: call.getText(), statedName: stated.name }];
}

/** Returns the constant strings that an argument may have. */
function listLiterals(argument: ts.Node | undefined, checker: ts.TypeChecker): readonly string[] {
  if (!argument) return [];
  const type = checker.getTypeAtLocation(argument);
  return (type.isUnion() ? type.types : [type]).flatMap((each) => (each.isStringLiteral() ? each.value : []));
}
