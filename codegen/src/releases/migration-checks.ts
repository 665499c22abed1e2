/** Reports migrations that contradict the releases of their class. */
import { BUNDLE_PART, findChangedParts, INDEX_PART, isTableIndexPart } from 'decoraft/internal/protocol';
import { relative } from 'pathe';
import { ts } from 'ts-morph';
import type { LockedMachine } from '../lock/lock.js';
import type { Finding } from '../problem.js';
import type { GeneratedFile } from '../project.js';
import type { UserProject } from '../user-project.js';
import { hasField } from './migrations.js';
import type { Build } from './plan.js';

export const RESET =
  'If this code was never deployed and its data may go: run `npx decoraft generate --reset-lock`, and delete the data directories.';

/** @param types The specifier of the file with the types of the states. */
export function* checkMigrations(build: Build, types: string): Iterable<Finding> {
  yield* checkHistory(build);
  yield* checkMigrate(build, types);
  yield* checkUndo(build, types);
  yield* checkFormerNames(build, types);
}

/** Returns the lines of the next migration, as advice. */
export function describeMigrate(
  { draft, name, releases }: Build,
  types: string,
  field?: string,
  isTable = false,
): string {
  const version = Math.max(releases.at(-1)?.version ?? 1, draft?.version ?? 1);
  const from = `${name}State${version}`;
  const to = `${name}State${version + 1}`;
  return [
    '',
    `import type { ${from}, ${to} } from '${types}';`,
    ...(isTable
      ? [
          `static override readonly migrateRows: RowMigrations<${from}, ${to}> = {`,
          `  ${field}: (old) => convert(old),`,
          '};',
        ]
      : [
          `override migrate(old: ${from}): Partial<${to}> {`,
          `  return ${field ? `{ ${field}: convert(old.${field}) }` : 'convert(old)'};`,
          '}',
        ]),
  ].join('\n      ');
}

function* checkHistory({
  draft,
  draftId,
  lacksDraft,
  model: { position },
  name: subject,
  releases,
  root,
  version,
}: Build): Iterable<Finding> {
  const recover = `run \`npx decoraft release --from ${draftId}\`.\n    ${RESET}`;
  if (lacksDraft)
    yield {
      code: 'release-missing',
      position,
      subject,
      message: 'migrates the state of code that was never released',
      remedy: `To keep that code, ${recover}`,
    };
  if (draft && draft.version > version) {
    const message = `has version ${version}, but the code that was generated last has migrated its data to version ${draft.version}`;
    yield {
      code: 'version-lowered',
      position,
      subject,
      message,
      remedy: `Restore that migration. Or keep it as a release, and migrate back: ${recover}`,
    };
  }
  for (const [at, one] of releases.entries()) {
    const other = releases[at + 1];
    if (
      other?.version !== one.version ||
      other.code.fingerprint['migration'] === one.code.fingerprint['migration']
    )
      continue;
    // A later release may repair the method of a migration, but nothing else.
    const [ours, theirs] = [one, other].map(({ code }) =>
      JSON.stringify(code.migrations?.map(({ dropped, from, renamed }) => [from, renamed, dropped])),
    );
    if (other.release.number > one.release.number && ours === theirs) continue;
    const adviseDiscard = ({ code }: LockedMachine): string => {
      const same = releases.filter(
        (each) => each.code.fingerprint['migration'] === code.fingerprint['migration'],
      );
      return `\`npx decoraft release --discard ${same.map(({ release }) => relative(root, release.path)).join(' ')}\``;
    };
    yield {
      code: 'release-conflict',
      position,
      subject,
      message: `has two different migrations to version ${one.version}: ${relative(root, one.release.path)} and ${relative(root, other.release.path)}`,
      remedy: `Discard the one that was never deployed, with ${adviseDiscard(one)} or ${adviseDiscard(other)}. Its migration then leads to the next version.`,
    };
  }
}

function* checkMigrate(build: Build, types: string): Iterable<Finding> {
  const { migrate } = build.model.evolution;
  if (!migrate) return;
  const { from = Infinity, members, tables } = migrate;
  const { method } = build.code.migrations?.[from - 1] ?? {};
  if (method === build.model.code.migrate.hash) return;
  const { name, position } = members.find((member) => member.from === undefined) ?? members[0]!;
  const finding = { code: 'migration-types', position, subject: `${build.name}.${name}` } as const;
  const table = name === 'migrateRows' ? (tables?.[0] ?? 'rows') : undefined;
  const example = describeMigrate(build, types, table, table !== undefined);
  if (method !== undefined) {
    yield {
      ...finding,
      code: 'migration-edited',
      message: `has changed since its release, but does not run again for data that has left version ${from}`,
      remedy: `If it has failed, run \`npx decoraft release --repair\`. If it has done its work, delete it. For another conversion, write:${example}`,
    };
  }
  yield build.releases.length === 0 && !build.draft
    ? {
        ...finding,
        message: 'has no release whose state it could convert',
        remedy: 'Keep the deployed code with `npx decoraft release --from REF`, or remove the method.',
      }
    : {
        ...finding,
        message: 'does not have the generated types of the next migration',
        remedy: `Write:${example}`,
      };
}

/** A source that is changed back would still run the migration, and then misread its result. */
function* checkUndo(build: Build, types: string): Iterable<Finding> {
  const { model, name: subject, releases, root, version } = build;
  const last = releases.at(-1);
  if (last?.version !== version) return;
  const current = releases.filter((release) => release.version === version);
  const earlier = releases.findLast((release) => release.version === version - 1);
  const hasItsCode = ({ code }: LockedMachine): boolean =>
    findChangedParts(earlier?.code.fingerprint, code.fingerprint).every(
      (part) =>
        part === 'migration' || part === BUNDLE_PART || part.startsWith(INDEX_PART) || isTableIndexPart(part),
    );
  const isUndone = earlier && hasItsCode(build) && !current.some(hasItsCode);
  const { by, dropped, renamed } = last.code.migrations?.at(-1) ?? {};
  if (!isUndone || !(by ?? dropped ?? renamed)) return;
  const files = current.map(({ release }) => relative(root, release.path)).join(' ');
  yield {
    code: 'migration-undone',
    position: model.position,
    subject,
    message: `has the code of release ${earlier.release.number} again, but would still migrate its state to version ${version}`,
    remedy: `If no group has switched to version ${version}, run \`npx decoraft release --discard ${files}\`. Otherwise migrate back:${describeMigrate(build, types)}`,
  };
}

/** A rename applies once, because afterwards its new name exists. */
function* checkFormerNames(build: Build, types: string): Iterable<Finding> {
  const older = build.releases.at(-1) ?? build.draft;
  for (const [was, name] of Object.entries(build.model.evolution.renamed)) {
    const isApplied = build.code.migrations?.some(({ renamed }) => renamed?.[was] === name);
    if (!older || isApplied || !hasField(older, was) || !hasField(older, name)) continue;
    yield {
      code: 'was-taken',
      position: build.positions.get(name) ?? build.model.position,
      subject: `${build.name}.${name}`,
      message: `has \`was: '${was}'\`, but the stored data has a field ${name} too`,
      remedy: `Remove the decorator, and move the value:${describeMigrate(build, types)}`,
    };
  }
}

/** Compiles a `migrate()` that is not released yet against its types. Many projects never run the compiler. */
export function checkMigrationTypes(
  { code, model, name, releases }: Build,
  types: GeneratedFile,
  user: UserProject,
): readonly Finding[] {
  const isReleased = releases.at(-1)?.code.fingerprint['migration'] === code.fingerprint['migration'];
  if (isReleased || !code.migrations?.some(({ by }) => by === 'self')) return [];
  const { project } = user;
  user.overwrite(types.path, types.text);
  return model.evolution.migrate!.members.flatMap(({ name: member, position, range }) => {
    const file = project.getSourceFileOrThrow(range.path);
    return project
      .getProgram()
      .getSemanticDiagnostics(file)
      .map(({ compilerObject }) => compilerObject)
      .filter(
        ({ reportsUnnecessary, start = -1 }) =>
          !reportsUnnecessary && start >= range.start && start < range.end,
      )
      .map(({ messageText, start }) => ({
        code: 'migration-types',
        position: { ...position, ...file.getLineAndColumnAtPos(start!) },
        subject: `${name}.${member}`,
        message: ts.flattenDiagnosticMessageText(messageText, ' '),
        remedy:
          'Read the fields of the old state, and return values that have the types of the new fields. Generated state types have plain values in place of brands and enums: cast them, as in `old.id as OrderId`.',
      }));
  });
}
