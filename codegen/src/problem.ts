import { compareText } from 'decoraft/internal/base';

/** A position in a source file. */
export interface Position {
  /** Relative to the directory of the run, with forward slashes. */
  readonly file: string;
  /** From 1. */
  readonly line: number;
  /** From 1. */
  readonly column: number;
}

/** All problem codes, stable across releases. Each has an entry in docs/reference/problems. */
export const PROBLEM_CODES = [
  'no-machine',
  'syntax-error',
  'class-anonymous',
  'class-not-exported',
  'class-generic',
  'class-not-a-machine',
  'class-not-a-service',
  'class-without-operations',
  'base-unreadable',
  'base-compiled',
  'file-name-clash',
  'file-not-generated',
  'name-form',
  'name-taken',
  'name-mismatch',
  'name-as-key',
  'member-not-public',
  'member-static',
  'member-abstract',
  'member-computed-name',
  'member-reserved-name',
  'member-id-clash',
  'method-expected',
  'method-async',
  'method-generator',
  'method-generic',
  'method-overloaded',
  'decorated-twice',
  'decorator-misplaced',
  'consistency-unreadable',
  'option-unreadable',
  'event-expected',
  'event-without-signature',
  'event-parameter',
  'index-signature',
  'partitioned-literal',
  'index-option',
  'index-key-list',
  'ref-misplaced',
  'ref-to-root',
  'ref-from-root',
  'parameter-destructured',
  'stream-parameter',
  'input-mismatch',
  'throws-unreadable',
  'query-changes-state',
  'context-outside-command',
  'impure-clock',
  'impure-random',
  'impure-timer',
  'impure-io',
  'impure-environment',
  'impure-global',
  'impure-await',
  'impure-order',
  'impure-float',
  'impure-locale',
  'impure-code',
  'impure-proxy',
  'impure-shared',
  'impure-captured',
  'impure-counter',
  'library-slow',
  'keep-loaded-form',
  'allow-without-reason',
  'allow-unused',
  'schedule-delay',
  'schedule-method',
  'schedule-arguments',
  'deferred-command-public',
  'workflow-form',
  'step-not-run',
  'step-not-a-command',
  'state-function',
  'state-symbol',
  'state-class',
  'state-promise',
  'state-library',
  'table-form',
  'import-unreadable',
  'version-declared',
  'version-lowered',
  'migration-types',
  'migration-edited',
  'migration-undone',
  'name-changed',
  'field-changed',
  'field-dropped',
  'deferred-command-changed',
  'awaited-result-changed',
  'called-service-changed',
  'event-changed',
  'enum-renumbered',
  'release-outdated',
  'release-missing',
  'release-edited',
  'release-conflict',
  'lock-unreadable',
  'was-unknown',
  'was-not-first',
  'was-taken',
  'type-any',
  'type-unchecked',
  'type-partly-checked',
  'type-never',
  'type-unresolved',
  'type-function',
  'type-symbol',
  'type-class',
  'type-promise',
  'type-library',
  'type-secret-key',
  'type-parameter',
  'type-rest-parameter',
  'type-too-deep',
  'type-not-exported',
  'type-untagged-union',
] as const;

export type ProblemCode = (typeof PROBLEM_CODES)[number];

/** Codes that do not prevent generation. */
const WARNINGS: ReadonlySet<ProblemCode> = new Set<ProblemCode>([
  'allow-unused',
  'input-mismatch',
  'library-slow',
  'type-unchecked',
  'type-partly-checked',
]);

/** A problem without its severity, which follows from the code. */
export interface Finding {
  readonly code: ProblemCode;
  /** `undefined` if the problem concerns the whole run. */
  readonly position: Position | undefined;
  /** `Class` or `Class.member`; empty if there is none. */
  readonly subject: string;
  readonly message: string;
  /** The recommended fix. */
  readonly remedy: string;
}

export const isError = ({ code }: Finding): boolean => !WARNINGS.has(code);

/** An error prevents generation; a warning does not. */
export interface Problem extends Finding {
  readonly severity: 'error' | 'warning';
}

/** Removes duplicates and sorts by file, line and column. */
export function sortProblems(findings: readonly Finding[]): readonly Problem[] {
  const unique = new Map(findings.map((finding) => [JSON.stringify(finding), finding]));
  const problems = [...unique.values()].map((finding): Problem => ({
    ...finding,
    severity: isError(finding) ? 'error' : 'warning',
  }));
  return problems.toSorted(
    (left, right) =>
      compareText(left.position?.file ?? '', right.position?.file ?? '') ||
      (left.position?.line ?? 0) - (right.position?.line ?? 0) ||
      (left.position?.column ?? 0) - (right.position?.column ?? 0) ||
      compareText(left.code, right.code) ||
      compareText(left.message, right.message),
  );
}
