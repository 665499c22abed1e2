/** Finds the services of a workflow by the types of its expressions, because a step may be passed around. */
import { ts } from 'ts-morph';
import type { ServiceUse } from '../../model.js';
import { isOwnSymbol } from '../own-symbols.js';

/** Returns the methods that an expression such as `bank.pay` or `bank[name]` may stand for. */
export function readServiceMethods(node: ts.Node, checker: ts.TypeChecker): readonly ServiceUse[] {
  const selectsMember =
    ts.isPropertyAccessExpression(node) || ts.isElementAccessExpression(node) || ts.isBindingElement(node);
  if (!selectsMember) return [];
  return listPossibleTypes(node, checker).flatMap(({ aliasSymbol, aliasTypeArguments = [] }) => {
    const [service, method] = aliasTypeArguments;
    if (!isOwnSymbol(aliasSymbol, 'ServiceStep') || !service || !method?.isStringLiteral()) return [];
    return { ...describeService(service, checker), kind: 'method', name: method.value };
  });
}

/** Returns the names that a call of `this.service<Class>(name)` may pass; none for any `string`. */
export function readServiceNames(call: ts.CallExpression, checker: ts.TypeChecker): readonly ServiceUse[] {
  const [service] = call.typeArguments ?? [];
  const [name] = call.arguments;
  if (!service || !name) return [];
  const described = describeService(checker.getTypeFromTypeNode(service), checker);
  return listPossibleTypes(name, checker).flatMap((type) =>
    type.isStringLiteral() ? { ...described, kind: 'registration', name: type.value } : [],
  );
}

function listPossibleTypes(node: ts.Node, checker: ts.TypeChecker): readonly ts.Type[] {
  const written = checker.getTypeAtLocation(node);
  const type = checker.getBaseConstraintOfType(written) ?? written;
  return type.isUnion() ? type.types : [type];
}

function describeService(type: ts.Type, checker: ts.TypeChecker): Pick<ServiceUse, 'sourcePath' | 'type'> {
  const sourcePath = type.getSymbol()?.valueDeclaration?.getSourceFile().fileName;
  return { type: checker.typeToString(type), sourcePath };
}
