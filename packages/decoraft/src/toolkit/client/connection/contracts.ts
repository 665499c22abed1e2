import { DecoraftError, stableHash } from '../../base/index.js';
import {
  type ArgumentsEncoder,
  type CallAdapter,
  checkArguments,
  type Contract,
  createArgumentsEncoder,
  createCallAdapter,
  describeDifference,
  describeOperation,
  findCallDifferences,
  getContractHash,
  type Operation,
  parseTable,
  prependContractHash,
  type SchemaDifference,
  type ServiceMethod,
  toEntityTable,
} from '../../protocol/index.js';
import { encodeValue } from '../../rpc/index.js';

/** A call with the contract that its caller was generated from. */
export interface ContractedCall {
  /** The registered name of the machine or service. */
  readonly target: string;
  /** Undefined for untyped callers, which accept any contract. */
  readonly contract: Contract | undefined;
  /** Encodes the arguments by position. */
  readonly encode?: ArgumentsEncoder | undefined;
  readonly args: readonly unknown[];
}

/** How many differences an error message lists. */
const MAX_LISTED_DIFFERENCES = 3;

/** Describes one operation or method to a generated client. */
export interface ClientOperation {
  readonly id: number;
  /** `undefined` for hand-written clients, which have no table. */
  readonly contract: Contract | undefined;
  readonly encode: ArgumentsEncoder | undefined;
}

const operationsByTable = new Map<string, Map<string, ClientOperation>>();
const entityOperationsByTable: typeof operationsByTable = new Map();

/**
 * Finds an operation by its name. Its encoder is composed, and its contract hashed, when it is first called.
 *
 * @param table The text of the generated table.
 * @param isEntity Whether to return the operation of entities, which takes their key first.
 */
export function getClientOperation(
  table: string | undefined,
  name: string,
  isEntity = false,
): ClientOperation {
  if (table === undefined) return { id: stableHash(name), contract: undefined, encode: undefined };
  const byTable = isEntity ? entityOperationsByTable : operationsByTable;
  let operations = byTable.get(table);
  if (!operations) byTable.set(table, (operations = new Map()));
  let operation = operations.get(name);
  if (!operation) operations.set(name, (operation = createClientOperation(table, name, isEntity)));
  return operation;
}

function createClientOperation(text: string, name: string, isEntity: boolean): ClientOperation {
  const parsed = parseTable(text);
  const table = isEntity && !('service' in parsed) ? toEntityTable(parsed) : parsed;
  const { types } = table;
  const operations: readonly (Operation | ServiceMethod)[] =
    'service' in table ? table.methods : table.operations;
  const operation = operations.find((each) => each.name === name);
  if (!operation)
    throw new DecoraftError('Internal', `the generated table has no ${name}; run \`decoraft generate\``);
  const contract = { hash: getContractHash(operation, types), operation, types };
  return { id: operation.id, contract, encode: createArgumentsEncoder(operation, types) };
}

/** The contract of a node, compared with the client's. */
interface NodeContract {
  readonly hash: number;
  readonly adapt: CallAdapter;
}

/**
 * Chooses the contract for each call. A call starts with the client's own contract. If a node rejects it
 * because its contract differs, the client compares the two: if the call is compatible, it is repeated with
 * the node's contract, otherwise it fails. Nodes reject unknown contracts before anything is logged, so no
 * call runs under a contract that was not compared.
 */
export class ContractNegotiator {
  /** Latest contracts of nodes, by the client's contract and the target's name. */
  readonly #activated = new WeakMap<Contract, Map<string, NodeContract>>();

  /**
   * Encodes the arguments of a call, prefixed with the hash of the chosen contract.
   *
   * @throws DecoraftError `InvalidArgument` if the arguments do not fit the client's contract; nothing is
   *   sent.
   */
  encode(
    { args, contract, encode, target }: ContractedCall,
    other = contract && this.#activated.get(contract)?.get(target),
  ): Uint8Array {
    if (!contract) return encode?.(args) ?? encodeValue(args);
    const { hash } = contract;
    const adapted = other?.hash === hash ? undefined : other?.adapt(args);
    // Positions may have another meaning in the node's contract.
    const positional = adapted ? undefined : encode?.(args, (bytes) => prependContractHash(hash, bytes));
    if (positional) return positional;
    const declared = adapted ?? selectDeclared(contract, args, target);
    return prependContractHash(other && adapted ? other.hash : hash, encodeValue(declared));
  }

  /**
   * Handles a rejected call.
   *
   * @returns The arguments to repeat the call with; `undefined` if the call fits no contract of the node.
   */
  adopt(call: ContractedCall, error: unknown): Uint8Array | undefined {
    const { args, contract, target } = call;
    const { contract: current, next } = getNodeContracts(error);
    for (const offered of [current, next]) {
      if (!contract || !offered || !compareContracts(contract, offered)) break;
      const other = { hash: offered.hash, adapt: createCallAdapter(contract, offered) };
      const activated = this.#activated.get(contract) ?? new Map<string, NodeContract>();
      if (offered === current) this.#activated.set(contract, activated.set(target, other));
      if (other.adapt(args)) return this.encode(call, other);
    }
    return undefined;
  }
}

/** How often one call may switch contracts: during a rolling upgrade, nodes may differ. */
const MAX_ADAPTATIONS = 3;

/** The encoded arguments of one call, across its retries. */
export class CallArguments {
  readonly #contracts: ContractNegotiator;
  readonly #call: ContractedCall;
  /** Replaced by {@link adapt}. */
  bytes: Uint8Array;
  #adaptations = 0;

  constructor(contracts: ContractNegotiator, call: ContractedCall) {
    this.#contracts = contracts;
    this.#call = call;
    this.bytes = contracts.encode(call);
  }

  /** Resets the limit of {@link adapt}: a live query outlasts any number of upgrades. */
  allowAdaptations(): void {
    this.#adaptations = 0;
  }

  /**
   * Switches to the contract of the node that rejected the call.
   *
   * @returns True if the call should be repeated with the new {@link bytes}.
   */
  adapt(error: unknown): boolean {
    const bytes = this.#adaptations < MAX_ADAPTATIONS && this.#contracts.adopt(this.#call, error);
    if (!bytes) return false;
    this.#adaptations++;
    this.bytes = bytes;
    return true;
  }
}

/**
 * Explains a contract mismatch: what the client expects, what the node has and how they differ. Returns other
 * errors unchanged.
 */
export function explainContractMismatch(
  error: DecoraftError,
  { contract, target }: Omit<ContractedCall, 'args'>,
): DecoraftError {
  const other = getNodeContracts(error).contract;
  const compared = contract && other && compareContracts(contract, other);
  if (!compared) return error;
  const { client, differences, node } = compared;
  const message = `${target}.${contract.operation.name}: the client was generated from ${client}, but the node has ${node}`;
  return new DecoraftError('SchemaMismatch', `${message}: ${describeDifferences(differences)}`, {
    cause: error,
    data: { client, node, differences },
  });
}

/**
 * Describes and compares two contracts. Returns `undefined` if this version cannot read one of them, which
 * counts as incompatible.
 */
function compareContracts(contract: Contract, other: Contract) {
  try {
    return {
      client: describeOperation(contract.operation),
      node: describeOperation(other.operation),
      differences: findCallDifferences(contract, other),
    };
  } catch {
    return undefined;
  }
}

function describeDifferences(differences: readonly SchemaDifference[]): string {
  if (differences.length === 0) return 'they are compatible, so the call was not run but can be repeated';
  const listed = differences.slice(0, MAX_LISTED_DIFFERENCES).map(describeDifference);
  const more = differences.length > listed.length ? [`${differences.length - listed.length} more`] : [];
  return [...listed, ...more].join('; ');
}

/**
 * Returns the contracts in a `SchemaMismatch` error: the node's, and the `next` one if the leader's build has
 * a contract that the group has not used yet.
 */
export function getNodeContracts(thrown: unknown): {
  readonly contract?: Contract;
  readonly next?: Contract;
} {
  return (thrown instanceof DecoraftError && thrown.code === 'SchemaMismatch' && thrown.data) || {};
}

/** Like `checkArguments`. A circular argument overflows its stack; the encoder can name the place. */
function selectDeclared(
  { operation, types }: Contract,
  args: readonly unknown[],
  target: string,
): readonly unknown[] {
  try {
    return checkArguments(operation, types, args, `${target}.${operation.name}`);
  } catch (thrown) {
    if (!(thrown instanceof DecoraftError)) encodeValue(args);
    throw thrown;
  }
}
