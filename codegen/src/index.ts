/**
 * # The generator as a library
 *
 * Reads decorated classes with the TypeScript compiler, checks them, and writes a typed client and an
 * operation table for each. Never runs user code, writes nothing while there is a problem, and produces the
 * same bytes for the same sources.
 *
 * - `generate.ts`: the steps load → read → check → emit. `project.ts`: options, `tsconfig.json` files, file
 *   search.
 * - `model.ts` and `type-model.ts`: plain data that `check/`, `emit/` and `lock/` work on. Compiler types
 *   stay in `read/`.
 * - `read/`: syntax tree → model. `read/types/` reads types, and `schemas.ts` turns them into checks.
 *   `read/purity/` finds code that differs between replicas.
 * - `check/`: model → problems (`problem.ts`). It omits the checks that a node makes, because
 *   `decoraft release` runs the node's checks too. `emit/`: model → text.
 * - `lock/`: `decoraft.lock.json`, and how classes changed since it was written.
 * - `read/fingerprint/` hashes the code that can affect a state, and `releases/` keeps that code, with the help of
 *   `bundler.ts`. `evolution.ts` compares the classes with the lock and the releases.
 * - `proofs/`: compiled methods → the guards that a node can omit.
 * - `write-files.ts`: output files, stale files, files without a source.
 */
export { readImports } from './bundler.js';
export type { ServedClass } from './emit/openapi.js';
export { createGenerator, generate, generateOpenApi, type Generator } from './generate.js';
export { compareWith, type Comparison } from './lock/compare.js';
export { LockSyntaxError, readLock } from './lock/lock-text.js';
export { LOCK_FILE_NAME } from 'decoraft/internal/protocol';
export { findLockPath, getApplicationId } from './lock/lock.js';
export { type Change, type Rule, RULES, type Verdict, VERDICTS } from './lock/rules.js';
export { type Position, type Problem, PROBLEM_CODES, type ProblemCode } from './problem.js';
export {
  DEFAULT_PATTERNS,
  type GeneratedClass,
  type GeneratedFile,
  type GenerateOptions,
  type GenerateResult,
  type OpenApiResult,
} from './project.js';
export { readDraft } from './releases/drafts.js';
export { type KeptCode, parsePartPath, parseReleasePath } from './releases/folder.js';
export {
  freeze,
  keepDraft,
  listUnbuiltIndexes,
  listUnprovedMethods,
  listUnreleased,
  prune,
  removeUnusedParts,
  writeRelease,
} from './releases/keep.js';
export { type Application, type Build, isBuiltIn } from './releases/plan.js';
export { retire } from './releases/retired.js';
export { type StaleFile, staleFiles, writeFiles, type Written } from './write-files.js';
