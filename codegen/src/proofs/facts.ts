import type { MethodProof } from 'decoraft/internal/protocol';
import type { ts } from 'ts-morph';

/** The reason why a method has no proof. Ends the reading of that method. */
export class Obstacle extends Error {
  readonly node: ts.Node;

  /** @param reason Follows the line of the node, as in `src/note.machine.ts:7 changes an object`. */
  constructor(node: ts.Node, reason: string) {
    super(reason);
    this.node = node;
  }
}

/** A value that the code assigns to a property. */
export interface Assignment {
  readonly node: ts.Node;
  /** `undefined` for a computed name. */
  readonly name: string | undefined;
  /** `undefined` if no expression has that value. */
  readonly value: ts.Node | undefined;
}

/** The possible operations of a method and of the functions that it may call. Their order is unknown. */
export class Facts {
  /** See `MethodProof.members`. */
  readonly members = new Map<string, number>();
  /** See `MethodProof.constants`. By module and name. */
  readonly constants = new Map<string, NonNullable<MethodProof['constants']>[number]>();
  /** The expressions whose objects it changes. */
  readonly changed: ts.Node[] = [];
  /** The fields that it assigns, by name. */
  readonly assignedFields = new Map<string, ts.Node>();
  /** The assignments of fields, and the calls that notify, send, schedule or destroy. */
  readonly effects: ts.Node[] = [];
  /** The calls of the release's own functions. */
  readonly ownCalls: ts.Node[] = [];
  /** The values that it assigns to local variables after their declarations. See {@link Assignment.value}. */
  readonly variableValues = new Map<ts.Symbol, (ts.Node | undefined)[]>();
  readonly assignedProperties: Assignment[] = [];
  /** The names of the built-in methods and of the events that it calls. */
  readonly calledNames = new Set<string>();
  /** The arrow functions that it passes to methods such as `find`. */
  readonly visitors: ts.ArrowFunction[] = [];
  /** Whether a value may be a function, as after `const { push } = list` or `list[name]`. */
  mayHoldFunction = false;
  /** The constructors and fields of the classes of errors. Their `this` is a new object. */
  readonly errorMembers = new Set<ts.Node>();
}
