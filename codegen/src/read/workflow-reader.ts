/** Reads a workflow as the machine that it is at run time: `run` becomes the command `start`. */
import { ADVANCE, RESUME, STOP } from 'decoraft/internal/protocol';
import { type ClassDeclaration, type ClassMemberTypes, Node, ts, type Type } from 'ts-morph';
import type { DecoratorName, MemberModel, WorkflowModel } from '../model.js';
import { type ClassChain, getMemberName, type PublicMember } from './class-chain.js';
import type { Locate } from './positions.js';

/** The further operations of `Workflow`. Its declarations have their types, but not their decorators. */
const INHERITED: ReadonlyMap<string, DecoratorName> = new Map([
  ['status', 'qry'],
  ['args', 'qry'],
  ['cancel', 'cmd'],
  ['terminate', 'cmd'],
  ['manage', 'cmd'],
  ['resolveStep', 'cmd'],
  ['byState', 'index'],
  [RESUME, 'cmd'],
  [ADVANCE, 'cmd'],
  [STOP, 'cmd'],
  ['$calls', 'index'],
  ['$running', 'index'],
]);

/** Members that the class or its client has, and hooks for state. */
const RESERVED = new Set([
  ...INHERITED.keys(),
  'start',
  'result',
  'migrate',
  'restore',
  'restored',
  'sessionEnded',
  'snapshot',
]);

const DEAD_ENDS = new Set([
  ts.SyntaxKind.ExpressionStatement,
  ts.SyntaxKind.VoidExpression,
  ts.SyntaxKind.IfStatement,
  ts.SyntaxKind.WhileStatement,
  ts.SyntaxKind.PrefixUnaryExpression,
  ts.SyntaxKind.TemplateSpan,
]);

const NOT_GIVEN = { kind: 'not-given' } as const;

const isRun = ({ decorators, node }: PublicMember): boolean =>
  decorators[0]?.alias === 'workflow' &&
  getMemberName(node) === 'run' &&
  Node.isMethodDeclaration(node) &&
  node.isGenerator() &&
  !node.isAsync();

const isSignal = ({ decorators }: PublicMember): boolean => decorators[0]?.alias === 'signal';

const isQuery = ({ decorators }: PublicMember): boolean => decorators[0]?.name === 'qry';

export function readWorkflowMembers(
  declaration: ClassDeclaration,
  own: readonly PublicMember[],
  read: (member: PublicMember) => MemberModel,
  locate: Locate,
): readonly MemberModel[] {
  const run = own.find(isRun);
  if (!run) return [];
  const position = locate(run.node);
  const inherited = [...INHERITED].flatMap(([member, name]) => {
    const node = declaration.getType().getProperty(member)?.getValueDeclaration();
    if (!Node.isMethodDeclaration(node)) return [];
    const internal = { kind: 'given', value: member.startsWith('$') } as const;
    const admitsUsers = { kind: 'given', value: false } as const;
    const decorators = [{ name, position, internal, admitsUsers, consistency: NOT_GIVEN, was: NOT_GIVEN }];
    return {
      ...read({ node, comment: node.getJsDocs().at(-1), decorators }),
      traits: [],
      position,
      resultPosition: position,
    };
  });
  const { traits, ...written } = read(run);
  const start: MemberModel = {
    ...written,
    name: 'start',
    traits: traits.filter((trait) => trait !== 'generator'),
    result: { kind: 'keyword', name: 'void' },
  };
  return [start, ...own.filter((member) => isSignal(member) || isQuery(member)).map(read), ...inherited];
}

export function readWorkflow(
  declaration: ClassDeclaration,
  { classes }: ClassChain,
  own: readonly PublicMember[],
  locate: Locate,
): WorkflowModel {
  const members = classes.flatMap((each) => each.getMembers());
  const foreign = new Set([
    ...own
      .filter((member) => !isRun(member) && !isSignal(member) && !isQuery(member))
      .map(({ node }) => node),
    ...members.filter(isReserved),
  ]);
  if (!own.some(isRun))
    return {
      faults: [{ kind: 'no-run', member: 'run', position: locate(declaration.getNameNode() ?? declaration) }],
    };
  return {
    faults: members.flatMap((node): WorkflowModel['faults'] => {
      const member = getMemberName(node);
      if (foreign.has(node)) return [{ kind: 'member', member, position: locate(node) }];
      return findUnusedSteps(node).map((step) => ({ kind: 'not-run', member, position: locate(step) }));
    }),
  };
}

function isReserved(node: ClassMemberTypes): boolean {
  if (Node.isStaticable(node) && node.isStatic()) return false;
  return RESERVED.has(getMemberName(node));
}

/** Finds steps without `yield*`, which would silently do nothing. */
function findUnusedSteps(member: ClassMemberTypes): readonly Node[] {
  return member
    .getDescendantsOfKind(ts.SyntaxKind.CallExpression)
    .filter((call) => isSteps(call.getType()) && !mayRun(call, member));
}

/** Also accepts a list of steps. */
function isSteps(type: Type): boolean {
  const item = type.getArrayElementType() ?? type;
  if (item.getSymbol()?.getName() === 'CallStep') return true;
  const [yielded] = item.getTypeArguments();
  return yielded?.getUnionTypes().some((option) => option.getSymbol()?.getName() === 'Fork') === true;
}

/** Whether steps may reach a `yield*`: they are neither dropped, nor taken for their result. */
function mayRun(node: Node, member: Node): boolean {
  const parent = node.getParentOrThrow();
  if (Node.isVariableDeclaration(parent) && Node.isIdentifier(parent.getNameNode())) {
    const uses = member
      .getDescendantsOfKind(ts.SyntaxKind.Identifier)
      .filter((each) => each.getText() === parent.getName() && each.getPos() >= parent.getEnd());
    return uses.some((use) => mayRun(use, member));
  }
  if (Node.isArrowFunction(parent))
    return !parent
      .getParentIfKind(ts.SyntaxKind.CallExpression)
      ?.getExpression()
      .getText()
      .endsWith('.forEach');
  if (Node.isConditionalExpression(parent)) return node !== parent.getCondition() && mayRun(parent, member);
  if (Node.isParenthesizedExpression(parent)) return mayRun(parent, member);
  if (!Node.isBinaryExpression(parent)) return !DEAD_ENDS.has(parent.getKind());
  const operator = parent.getOperatorToken().getText();
  return operator === '=' || (['&&', '||', '??'].includes(operator) && mayRun(parent, member));
}
