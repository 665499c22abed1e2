import { nodeId, type NodeId } from '../../../../src/toolkit/raft/index.js';
import type { NodeOptions } from './interaction-node.js';

/** Parses etcd's interaction scripts: blocks of commands with their expected output. */

/** A block of a script: commands and the output of etcd's core. */
export interface Block {
  readonly commands: readonly string[];
  readonly expected: readonly string[];
}

/** Parses a script. A block consists of commands, `----`, output and an empty line. Drops comments. */
export function readBlocks(script: string): readonly Block[] {
  const blocks: Block[] = [];
  let commands: string[] = [];
  let expected: string[] | undefined;
  const close = (): void => {
    if (expected) blocks.push({ commands, expected });
    commands = [];
    expected = undefined;
  };
  for (const line of script.split('\n')) {
    if (expected) {
      if (line.trim() === '') close();
      else expected.push(line);
    } else if (line === '----') expected = [];
    else if (line.trim() !== '' && !line.startsWith('#')) commands.push(line);
  }
  close();
  return blocks;
}

export interface Command {
  readonly name: string;
  /** Arguments without a key. */
  readonly values: readonly string[];
  readonly options: ReadonlyMap<string, readonly string[]>;
}

/** Parses a line after `propose-conf-change`, such as `v2 r3`. */
export const isChange = (line: string): boolean => /^([vlr]\d+ ?)+$/.test(line.trim());

export function parse(line: string): Command {
  const [name = '', ...message] = line.trim().split(/\s+/);
  // Proposed data is used unchanged.
  if (name === 'propose') return { name, values: message, options: new Map() };
  const pairs = message
    .filter((word) => word.includes('='))
    .map((word): [string, readonly string[]] => {
      const [key = '', value = ''] = word.split('=');
      return [key, value.replaceAll(/[()]/g, '').split(',')];
    });
  return { name, values: message.filter((word) => !word.includes('=')), options: new Map(pairs) };
}

/**
 * Ignores options that our core does not have; `interaction-differences.ts` lists the scripts that need them.
 */
export function createNodeOptions(options: Command['options']): NodeOptions {
  const ids = (name: string): readonly NodeId[] => (options.get(name) ?? []).map(nodeId);
  const isOn = (name: string): boolean => options.get(name)?.[0] === 'true';
  const count = (name: string): number => Number(options.get(name)?.[0] ?? 0);
  return {
    voters: ids('voters'),
    learners: ids('learners'),
    from: count('index'),
    preVote: isOn('prevote'),
    checkQuorum: isOn('checkquorum'),
    isAsync: isOn('async-storage-writes'),
    ...(options.get('read-only')?.[0]?.startsWith('lease') && { readOnlyOption: 'lease' }),
    ...(options.has('inflight') && { maxInflightMessages: count('inflight') }),
    ...(options.has('election-tick') && { electionTicks: count('election-tick') }),
    ...(options.has('max-committed-size-per-ready') && {
      maxCommittedBytes: count('max-committed-size-per-ready'),
    }),
  };
}
