/**
 * Compares positional encoding of arguments with MessagePack: size, time to encode on the client, and time to
 * decode and validate on the server. Both use code generated for machines of this repository.
 *
 * npx tsx bench/positional/main.ts
 */
import { fileURLToPath } from 'node:url';
import type { ArgumentsEncoder, OperationTable } from 'decoraft/internal/protocol';
import { readArguments } from 'decoraft/internal/protocol';
import { decodeValue, encodeValue } from 'decoraft/internal/rpc';
import { getOperations, type StateMachine } from 'decoraft/internal/state-machine';
import type { Cluster } from 'decoraft/client';
import { KeyValueClient } from '../../examples/key-value/src/generated/key-value.client.js';
import '../../examples/key-value/src/generated/operations.js';
import { KeyValue } from '../../examples/key-value/src/key-value.machine.js';
import { MemberRegistryClient } from '../../packages/decoraft/dist/membership/registry/generated/member-registry.client.js';
import '../../packages/decoraft/dist/membership/registry/generated/operations.js';
import { MemberRegistry } from '../../packages/decoraft/dist/membership/registry/member-registry.machine.js';
import { getMedianRow } from '../support/quantiles.js';
import { rounded } from '../support/rounded.js';

export interface PositionalBenchRow {
  readonly scenario: string;
  readonly bytes: number;
  readonly msgpackBytes: number;
  /** Time per call, positional and as MessagePack. */
  readonly encodeUs: number;
  readonly msgpackEncodeUs: number;
  readonly decodeUs: number;
  readonly msgpackDecodeUs: number;
  /** MessagePack's time or size divided by that of positional encoding. */
  readonly encodeGain: number;
  readonly decodeGain: number;
  readonly bytesGain: number;
}

export interface PositionalBenchOptions {
  readonly rounds?: number;
  /** Duration of each of the four measurements in a round. */
  readonly roundMs?: number;
}

const RECORDS = 1_000;

/** A command as a generated client passes it to its cluster. */
interface EncodedCall {
  readonly name: string;
  readonly args: readonly unknown[];
  readonly encode?: ArgumentsEncoder;
}

export function benchPositional({
  rounds = 7,
  roundMs = 100,
}: PositionalBenchOptions = {}): readonly PositionalBenchRow[] {
  const keyValue = new KeyValue();
  const registry = new MemberRegistry();
  const set = captureCall((cluster) => new KeyValueClient(cluster, 'users').set('user:17', 'Ada Lovelace'));
  const request = {
    id: 'worker-17',
    address: '10.0.3.17:2100',
    metadata: { region: 'eu-west', version: '4.12.0', zone: 'b' },
    groups: ['search', 'thumbnails'],
    timeoutMs: 15_000,
  };
  const join = captureCall((cluster) => new MemberRegistryClient(cluster, 'members').join(request));
  const silent = Array.from({ length: RECORDS }, (_, at) => ({
    onlineVersion: 100_000 + at,
    lastSeenMs: 1_795_000_000_000 + at * 37,
    id: `worker-${at}`,
    incarnation: 1 + (at % 5),
  }));
  const mark = captureCall((cluster) => new MemberRegistryClient(cluster, 'members').markOffline(17, silent));
  const options = { rounds, roundMs };
  return [
    measure('set(key, value)', keyValue, set, options),
    measure('join(request): an object of five properties', registry, join, options),
    measure(`markOffline(term, silent): ${RECORDS.toLocaleString('en-US')} records`, registry, mark, options),
  ];
}

/** Calls a generated client and captures the command that it sends. */
function captureCall(call: (cluster: Cluster) => unknown): EncodedCall {
  let captured: EncodedCall | undefined;
  const command = (encoded: EncodedCall): Promise<void> => {
    captured = encoded;
    return Promise.resolve();
  };
  // Generated clients use only this method of the cluster for commands.
  call({ command } as unknown as Cluster);
  if (!captured) throw new Error('the client sent no command');
  return captured;
}

function measure(
  scenario: string,
  machine: StateMachine,
  { args, encode, name }: EncodedCall,
  { roundMs, rounds }: Required<PositionalBenchOptions>,
): PositionalBenchRow {
  const read = createReader(getOperations(machine), name);
  const bytes = encode?.(args);
  if (!bytes) throw new Error(`${name} has no positional encoding`);
  const msgpack = encodeValue(args).slice();
  const codecs = [
    () => encode?.(args),
    () => encodeValue(args),
    () => read(bytes),
    () => read(msgpack),
  ] as const;
  // Skip the first round, in which the engine optimizes the code.
  const measured = Array.from({ length: rounds + 1 }, () =>
    codecs.map((run) => measureMicroseconds(run, roundMs)),
  ).slice(1);
  const getMedian = (at: number): number => getMedianRow(measured, (round) => round[at] ?? 0)[at] ?? 0;
  const [encodeUs, msgpackEncodeUs] = [getMedian(0), getMedian(1)];
  const [decodeUs, msgpackDecodeUs] = [getMedian(2), getMedian(3)];
  return {
    scenario,
    bytes: bytes.length,
    msgpackBytes: msgpack.length,
    encodeUs,
    msgpackEncodeUs,
    decodeUs,
    msgpackDecodeUs,
    encodeGain: msgpackEncodeUs / encodeUs,
    decodeGain: msgpackDecodeUs / decodeUs,
    bytesGain: msgpack.length / bytes.length,
  };
}

/** Decodes and validates arguments like a server, in either encoding. */
function createReader(table: OperationTable, name: string) {
  const operation = table.operations.find((each) => each.name === name);
  if (!operation) throw new Error(`no operation ${name}`);
  const called = { operation, types: table.types, where: `bench.${name}` };
  return (bytes: Uint8Array): readonly unknown[] => readArguments(called, bytes, { decode: decodeValue });
}

/** Average duration of `run`, repeated for `roundMs`. */
function measureMicroseconds(run: () => unknown, roundMs: number): number {
  let count = 0;
  let batch = 1;
  const start = performance.now();
  for (;;) {
    for (let at = 0; at < batch; at++) run();
    count += batch;
    const passed = performance.now() - start;
    if (passed >= roundMs) return (passed * 1_000) / count;
    // Read the clock rarely enough that it does not affect the result.
    if (passed < roundMs / 10) batch *= 2;
  }
}

if (process.argv[1] === fileURLToPath(import.meta.url)) console.table(benchPositional().map(rounded));
