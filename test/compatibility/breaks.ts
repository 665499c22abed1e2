/** A deliberate change after which a program that follows the docs of a released version no longer compiles. */
interface Break {
  /** A part of its line in `CHANGELOG.md`. That line gives the upgrade step. */
  readonly changelog: string;
  /** The released versions whose programs break. */
  readonly versions: readonly string[];
  /** The files and the names that break, as `programs.slow.test.ts` reports them. */
  readonly subjects: readonly string[];
}

export const BREAKS: readonly Break[] = [];
