/** Reads a workflow as the machine that it is at run time: `run` becomes the command `start`. */
import { ADVANCE, RESUME, STOP } from 'decoraft/internal/protocol';
import { type ClassDeclaration, type ClassMemberTypes, Node } from 'ts-morph';
import type { DecoratorName, MemberModel, WorkflowModel } from '../model.js';
import { type ClassChain, getMemberName, HOOKS, type PublicMember } from './class-chain.js';
import type { Locate } from './positions.js';
import { findRepeatedSteps, findUnusedSteps } from './step-uses.js';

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
const RESERVED = new Set([...INHERITED.keys(), 'start', 'result', ...HOOKS]);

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
    const decorators = [
      {
        name,
        position,
        internal,
        admitsUsers,
        consistency: NOT_GIVEN,
        was: NOT_GIVEN,
        creates: NOT_GIVEN,
        dropIfMissing: NOT_GIVEN,
      },
    ];
    return {
      ...read({ node, comments: node.getJsDocs().slice(-1), decorators }),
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
  const foreign = new Set<Node>(
    own.filter((member) => !isRun(member) && !isSignal(member) && !isQuery(member)).map(({ node }) => node),
  );
  const base = declaration.getType().getProperty(RESUME)?.getValueDeclaration()?.getParent()?.getType();
  const isReserved = (name: string): boolean =>
    name.startsWith('$') || RESERVED.has(name) || (name !== 'run' && base?.getProperty(name) !== undefined);
  if (!own.some(isRun))
    return {
      faults: [{ kind: 'no-run', member: 'run', position: locate(declaration.getNameNode() ?? declaration) }],
    };
  return {
    faults: members.flatMap((node): WorkflowModel['faults'] => {
      const member = getMemberName(node);
      if (foreign.has(node)) return [{ kind: 'member', member, position: locate(node) }];
      const reserved = listInstanceNames(node).find(isReserved);
      if (reserved) return [{ kind: 'reserved', member: reserved, position: locate(node) }];
      return [
        ...findUnusedSteps(node).map(
          (step) => ({ kind: 'not-run', member, position: locate(step) }) as const,
        ),
        ...findRepeatedSteps(node).map(
          (step) => ({ kind: 'run-twice', member, position: locate(step) }) as const,
        ),
      ];
    }),
  };
}

function listInstanceNames(node: ClassMemberTypes): readonly string[] {
  if (Node.isConstructorDeclaration(node))
    return node.getParameters().flatMap((each) => (each.isParameterProperty() ? each.getName() : []));
  return Node.isStaticable(node) && node.isStatic() ? [] : [getMemberName(node)];
}
