import type { Focus } from './focus.js';

/** A line of the product broken on purpose. The simulator, a named test, or both must detect it. */
export interface Mutation extends Edit {
  /** Description of the fault; unique. */
  readonly name: string;
  /** Path of a test file that fails with the mutation; one of the first tier if possible. */
  readonly test?: `${string}.test.ts`;
  /** Part of the title of the scenario in that file. If set, other tests do not count. */
  readonly title?: string;
  /** The entry in docs/contributing/raft-pitfalls.md, such as `C11`, if there is one. */
  readonly point?: `C${number}`;
  /** The focus with which the swarm must detect it. */
  readonly focus?: Focus;
  /** Removes a second safeguard that would hide the fault. Must be in another file. */
  readonly also?: Edit;
}

export interface Edit {
  /** Path of the TypeScript source in the repository. */
  readonly file: `${'codegen' | 'packages'}/${string}.ts`;
  /** Occurs exactly once in the source. */
  readonly find: string;
  readonly replace: string;
}
