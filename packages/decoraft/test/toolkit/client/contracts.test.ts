import { describe, expect, it } from 'vitest';
import { DecoraftError } from '../../../src/toolkit/base/index.js';
import {
  CallArguments,
  explainContractMismatch,
  KnownContracts,
} from '../../../src/toolkit/client/connection/contracts.js';
import {
  contractHash,
  createContract,
  type Operation,
  readContractHash,
  type Schema,
} from '../../../src/toolkit/protocol/index.js';
import { decodeValue } from '../../../src/toolkit/rpc/index.js';

const number: Schema = { kind: 'number' };
const createOperation = (result: Schema, optional = false): Operation => ({
  id: 7,
  name: 'add',
  kind: 'cmd',
  parameters: [{ name: 'amount', schema: number, optional }],
  result,
});
const own = createOperation(number);
const contract = { hash: contractHash(own, {}), operation: own, types: {} };
const call = { target: 'till', contract, args: [5] };

const mismatchWith = (data: unknown): DecoraftError =>
  new DecoraftError('SchemaMismatch', 'another', { data });
const mismatchFor = (operation: Operation): DecoraftError =>
  mismatchWith({ contract: createContract(operation, {}) });

describe('the contract of a call', () => {
  it("is the client's own at first, sent before the encoded arguments", () => {
    const bytes = new CallArguments(call).bytes;
    expect(readContractHash(bytes)).toBe(contract.hash);
    expect(decodeValue(bytes.subarray(5))).toEqual([5]);
    expect(decodeValue(new CallArguments({ ...call, contract: undefined }).bytes)).toEqual([5]);
  });

  it("switches to the node's after a compatible rejection, for this target only", () => {
    const contracts = new KnownContracts();
    const other = createOperation(number, true);
    const args = new CallArguments(call).sendTo(contracts);
    expect(args.adapt(mismatchFor(other))).toBe(true);
    const hash = contractHash(other, {});
    expect(readContractHash(args.bytes)).toBe(hash);
    expect(readContractHash(new CallArguments(call).sendTo(contracts).bytes)).toBe(hash);
    const another = new CallArguments({ ...call, target: 'another' }).sendTo(contracts);
    expect(readContractHash(another.bytes)).toBe(contract.hash);
  });

  it('switches a limited number of times', () => {
    const args = new CallArguments(call);
    const steps = Array.from({ length: 5 }, (_, at) =>
      args.adapt(mismatchFor(createOperation(number, at % 2 === 0))),
    );
    expect(steps).toEqual([true, true, true, false, false]);
  });

  it.each<[string, DecoraftError]>([
    ['an incompatible contract', mismatchFor(createOperation({ kind: 'string' }))],
    ['a rejection without a contract', mismatchWith(undefined)],
    ['an unreadable contract', mismatchWith({ contract: { hash: 1, operation: { kind: 'cmd' } } })],
    [
      'another error',
      new DecoraftError('Unavailable', 'no', { data: { contract: createContract(own, {}) } }),
    ],
  ])("stays the client's own for %s", (_, refusal) => {
    const args = new CallArguments(call);
    expect(args.adapt(refusal)).toBe(false);
    expect(readContractHash(args.bytes)).toBe(contract.hash);
  });

  it("appears in the error next to the node's; unreadable errors stay unchanged", () => {
    expect(explainContractMismatch(mismatchFor(createOperation({ kind: 'string' })), call).message).toBe(
      'SchemaMismatch: till.add: the client was generated from add(amount: number): number, ' +
        'but the node has add(amount: number): string: result: a string on the node, a number in the client',
    );
    const strange = mismatchWith({ contract: { hash: 1 } });
    expect(explainContractMismatch(strange, call)).toBe(strange);
  });
});
