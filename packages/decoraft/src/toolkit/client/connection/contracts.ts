import { DecoraftError, stableHash } from '../../base/index.js';
import {
  adaptItem,
  type ArgumentsEncoder,
  type CallAdapter,
  checkArguments,
  type Contract,
  createArgumentsEncoder,
  createCallAdapter,
  describeDifference,
  describeOperation,
  dropUndeclared,
  findCallDifferences,
  getContractHash,
  type Operation,
  parseTable,
  prependContractHash,
  readCall,
  type SchemaDifference,
  type ServiceMethod,
  toEntityTable,
} from '../../protocol/index.js';
import { type Channel, decodeValue, encodeValue } from '../../rpc/index.js';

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
  readonly contract: Contract;
  readonly adapt: CallAdapter;
}

/**
 * The latest contracts that differ from the client's. The machines of a group switch together, so they share one
 * instance. Each server has its own services, and so its own instance: see {@link ofServer}.
 */
export class KnownContracts {
  /** By the client's contract and the target's name. */
  readonly #contracts = new WeakMap<Contract, Map<string, NodeContract>>();
  readonly #servers = new WeakMap<Channel, KnownContracts>();

  /** A server that restarts with another build has a new channel, so its former contracts are forgotten. */
  ofServer(channel: Channel): KnownContracts {
    let known = this.#servers.get(channel);
    if (!known) this.#servers.set(channel, (known = new KnownContracts()));
    return known;
  }

  find(own: Contract, target: string): NodeContract | undefined {
    return this.#contracts.get(own)?.get(target);
  }

  remember(own: Contract, target: string, node: NodeContract): void {
    const byTarget = this.#contracts.get(own) ?? new Map<string, NodeContract>();
    this.#contracts.set(own, byTarget.set(target, node));
  }
}

/** How often one call may switch contracts: during a rolling upgrade, nodes may differ. */
const MAX_ADAPTATIONS = 3;

/**
 * The encoded arguments of one call, across its retries. A call starts with the client's own contract, or with the
 * one that its node had last. If a node rejects it because its contract differs, the client compares the two: if the
 * call is compatible, it is repeated with the node's contract, otherwise it fails. Nodes reject unknown contracts
 * before anything is logged, so no call runs under a contract that was not compared.
 */
export class CallArguments {
  readonly #target: string;
  readonly #contract: Contract | undefined;
  /** The arguments in the client's contract. The caller may change its objects, so all later encodings start here. */
  readonly #ownBytes: Uint8Array;
  #known: KnownContracts | undefined;
  /** The node's contract, if {@link bytes} have that one. */
  #adopted: Contract | undefined;
  #adaptations = 0;
  /** The arguments for the next attempt, prefixed with the hash of their contract. */
  bytes: Uint8Array;

  /** @throws DecoraftError `InvalidArgument` if the arguments do not fit the client's contract. */
  constructor(call: ContractedCall) {
    this.#target = call.target;
    this.#contract = call.contract;
    this.#ownBytes = encodeArguments(call);
    this.bytes = this.#ownBytes;
  }

  /** Chooses the contract for a group or a server, and returns this object. */
  sendTo(known: KnownContracts): this {
    if (known === this.#known) return this;
    this.#known = known;
    this.#adopted = undefined;
    this.bytes = this.#ownBytes;
    const node = this.#contract && known.find(this.#contract, this.#target);
    if (node && node.contract.hash !== this.#contract.hash) this.#tryContract(node);
    return this;
  }

  /** Resets the limit of {@link adapt}: a live query outlasts any number of upgrades. */
  allowAdaptations(): void {
    this.#adaptations = 0;
  }

  /**
   * Switches to a contract of the node that rejected the call.
   *
   * @returns True if the call should be repeated with the new {@link bytes}.
   */
  adapt(error: unknown): boolean {
    const own = this.#contract;
    if (!own || this.#adaptations === MAX_ADAPTATIONS) return false;
    const { contract: current, next } = getNodeContracts(error);
    for (const contract of [current, next]) {
      if (!contract || !compareContracts(own, contract)) break;
      const node = { contract, adapt: createCallAdapter(own, contract) };
      if (contract === current) this.#known?.remember(own, this.#target, node);
      if (!this.#tryContract(node)) continue;
      this.#adaptations++;
      return true;
    }
    return false;
  }

  /**
   * Encodes the declared properties of an item of the caller's stream, for the contract of {@link bytes}.
   * Throws like `adaptItem`.
   *
   * @param number Counts from 1.
   */
  encodeItem(item: unknown, number: number): Uint8Array {
    const own = this.#contract;
    if (!own) return encodeValue(item);
    const { name, source } = own.operation;
    // The node reports an item that lacks its type.
    if (!this.#adopted) return encodeValue(dropUndeclared(source!.item, own.types, item));
    const where = `${this.#target}.${name}: item ${number} of ${source!.name}`;
    return encodeValue(adaptItem(own, this.#adopted, item, where));
  }

  /** Returns false, and changes nothing, if the call does not fit that contract. */
  #tryContract({ adapt, contract }: NodeContract): boolean {
    const { hash, types } = this.#contract!;
    const operation = this.#contract!.operation as Operation | ServiceMethod;
    if (contract.hash === hash) {
      this.#adopted = undefined;
      this.bytes = this.#ownBytes;
      return true;
    }
    const target = { operation, types, where: `${this.#target}.${operation.name}` };
    const adapted = adapt(readCall(target, this.#ownBytes, { decode: decodeValue, ignoresContract: true }));
    if (!adapted) return false;
    this.#adopted = contract;
    // Positions may have another meaning in the node's contract, so these bytes are MessagePack.
    this.bytes = prependContractHash(contract.hash, encodeValue(adapted));
    return true;
  }
}

function encodeArguments({ args, contract, encode, target }: ContractedCall): Uint8Array {
  if (!contract) return encode?.(args) ?? encodeValue(args);
  const { hash } = contract;
  return (
    encode?.(args, (bytes) => prependContractHash(hash, bytes)) ??
    prependContractHash(hash, encodeValue(selectDeclared(contract, args, target)))
  );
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
