import { ts } from 'ts-morph';
import { getFirstName, type MachineModel } from '../../model.js';
import { hasModifier, isErased } from './bindings.js';

/** Members that no command uses unless it names them. */
const UNUSED = new Set(['commandsThatAddData', 'dashboard', 'dropped', 'migrate', 'migrateRows', 'roles']);

export const isStatic = (node: ts.Node): boolean =>
  hasModifier(node, ts.SyntaxKind.StaticKeyword) || ts.isClassStaticBlockDeclaration(node);

/** Empty for a constructor, a static block and a computed name. */
export const getName = ({ name }: ts.ClassElement): string => (name && 'text' in name ? name.text : '');

/** The members of a machine and of its base classes, the nearest class first. */
export class Members {
  readonly className: string;
  readonly classes: readonly ts.ClassLikeDeclaration[];
  readonly all: readonly ts.ClassElement[];
  /** The first name of each operation, by its name. */
  readonly firstNames: ReadonlyMap<string, string>;
  readonly isWorkflow: boolean;

  constructor(
    classes: readonly ts.ClassLikeDeclaration[],
    { members, name = '' }: Pick<MachineModel, 'members' | 'name'>,
  ) {
    this.className = name;
    this.classes = classes;
    this.isWorkflow = members.some(({ decorators }) => decorators[0]?.alias === 'workflow');
    this.all = classes
      .flatMap((declaration) => declaration.members)
      .filter((node) => !isErased(node) && !ts.isSemicolonClassElement(node));
    this.firstNames = new Map(members.map((member) => [member.name, getFirstName(member)]));
  }

  /** Includes overridden members, which `super` reaches. */
  find(name: string): readonly ts.ClassElement[] {
    return this.all.filter((node) => getName(node) === name);
  }

  /** Returns the members that code may use once it holds the machine or its class, sorted by name. */
  listReachable(isNamed: (name: string) => boolean): readonly ts.ClassElement[] {
    const names = [...new Set(this.all.map(getName))].toSorted();
    return names
      .filter((name) => isNamed(name) || !(this.firstNames.has(name) || UNUSED.has(name)))
      .flatMap((name) => this.find(name));
  }

  isClass(node: ts.Node): boolean {
    return this.classes.includes(node as ts.ClassLikeDeclaration);
  }

  /** Returns the index of the class that contains a node, or -1. */
  getHeight(node: ts.Node): number {
    return this.classes.findIndex((owner) => ts.findAncestor(node, (each) => each === owner));
  }

  /** Whether a node is a `this` or `super` that stands for the machine or its class. */
  isThis(node: ts.Node): boolean {
    if (node.kind !== ts.SyntaxKind.ThisKeyword && node.kind !== ts.SyntaxKind.SuperKeyword) return false;
    const scope = ts.findAncestor(
      node,
      (each) => ts.isClassElement(each) || (ts.isFunctionLike(each) && !ts.isArrowFunction(each)),
    );
    return scope !== undefined && this.isClass(scope.parent);
  }
}
