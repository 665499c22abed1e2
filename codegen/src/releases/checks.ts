import { IDENTIFIER } from 'decoraft/internal/base';
import { relative } from 'node:path/posix';
import { ts } from 'ts-morph';
import { hasOwnSnapshot, type LockedMachine } from '../lock/lock.js';
import type { Finding } from '../problem.js';
import { type GeneratedFile, UserProject } from '../project.js';
import { findCallLosses, findEventLosses, findStateLosses, type Loss } from './losses.js';
import { type Build, listSteps } from './plan.js';

const RESET =
  'If this code was never deployed and its data may go: run `npx decoraft generate --reset-lock`, and delete the data directories.';

/**
 * Reports all that a build would lose of its releases and of its draft.
 *
 * @param senders All code that may have scheduled timers or sent messages.
 * @param types The specifier of the file with the types of its states.
 */
export function checkBuild(
  build: Build,
  senders: readonly LockedMachine[],
  types: string,
): readonly Finding[] {
  const blocking = [...checkHistory(build), ...checkMigrate(build, types)];
  if (blocking.length > 0) return blocking.slice(0, 1);
  const findings = new Map<string, Finding>();
  const { draft, releases } = build;
  // Consumers in development do not hold back the edit of an event.
  for (const loss of draft
    ? findLosses(draft, build, senders).filter(({ code }) => code !== 'event-changed')
    : []) {
    const finding = describeLoss(loss, build, 'the code that was generated last', types);
    findings.set(loss.name, { ...finding, remedy: `${finding.remedy}\n    ${RESET}` });
  }
  for (const release of releases)
    for (const loss of findLosses(release, build, senders))
      findings.set(loss.name, describeLoss(loss, build, `release ${release.number}`, types));
  return [...findings.values()];
}

/** Returns all that `older` may have left behind, and that a build would lose. */
export function findLosses(
  older: LockedMachine,
  build: Build,
  senders: readonly LockedMachine[],
): readonly Loss[] {
  const own = new Set([older, build, ...build.releases].map(({ name }) => name));
  const calls = senders.flatMap(({ code }) => code.defers).map((call) => call.split('.') as [string, string]);
  // A receiver without a name in the lock may be a base class.
  const deferred = new Set(
    calls
      .filter(([receiver]) => own.has(receiver) || !senders.some(({ name }) => name === receiver))
      .map(([, command]) => command),
  );
  return [
    ...findUnmigrated(older, build),
    ...findCallLosses(older, build, (name) => deferred.has(name) || deferred.has('*')),
    ...findEventLosses(older, build),
  ];
}

function findUnmigrated(older: LockedMachine, build: Build): readonly Loss[] {
  const steps = listSteps(older.version, build);
  if (!steps) return [];
  const losses = findStateLosses(older, build, steps);
  if (!steps.some(({ by }) => by)) return losses;
  if (hasOwnSnapshot(older) || hasOwnSnapshot(build)) return [];
  // A method that never names a field does not convert it. Earlier methods were checked at their release.
  const isCurrent = steps.length === 1 && steps[0]!.by === 'self';
  return losses.filter(
    ({ code, name }) =>
      (code === 'field-dropped' && !name.includes('.')) ||
      (isCurrent && !build.model.code.migrate.names.has(name)),
  );
}

function describeLoss({ code, detail, name }: Loss, build: Build, origin: string, types: string): Finding {
  const [member = ''] = name.split('.');
  const place = {
    code,
    position: build.positions.get(member) ?? build.model.position,
    subject: `${build.name}.${member}`,
  };
  const retire = (kind: string): string =>
    `Keep it as it was, with \`@${kind}({ retired: true })\`, and give the new one another name. If it was only renamed, write \`@${kind}({ was: '${name}' })\`.`;
  const convert = describeMigrate(build, types, IDENTIFIER.test(member) ? member : undefined);
  const rename =
    member === name ? `If it was renamed, write \`@field({ was: '${name}' })\` before the new field. ` : '';
  const texts: Record<Loss['code'], Pick<Finding, 'message' | 'remedy'>> = {
    'field-changed': {
      message: `the stored data of ${origin} does not fit the new type: ${detail}`,
      remedy: `Make the type accept the old values too, or convert them:${convert}`,
    },
    'field-dropped': {
      message: `the stored data of ${origin} would be lost: ${detail}`,
      remedy: `${rename}To discard the data, write \`static override readonly dropped = ['${name}'];\`. To move it, read it here:${describeMigrate(build, types)}`,
    },
    'deferred-command-changed': {
      message: `pending timers or messages may call it as ${origin} declares it, but ${detail}`,
      remedy: retire('cmd'),
    },
    'event-changed': {
      message: `undelivered events have the type of ${origin}, but ${detail}`,
      remedy: `Make the type accept the old values too. Or: ${retire('sub')}`,
    },
  };
  return { ...place, ...texts[code] };
}

function describeMigrate({ draft, name, releases, ...build }: Build, types: string, field?: string): string {
  const version = Math.max(releases.at(-1)?.version ?? 1, draft?.version ?? 1);
  const [from, to] = [`${name}State${version}`, `${name}State${version + 1}`];
  const result = hasOwnSnapshot({ ...build, name }) ? to : `Partial<${to}>`;
  return [
    '',
    `import type { ${from}, ${to} } from '${types}';`,
    `override migrate(old: ${from}): ${result} {`,
    `  return ${field ? `{ ${field}: convert(old.${field}) }` : 'convert(old)'};`,
    '}',
  ].join('\n      ');
}

function* checkHistory({
  draft,
  lacksDraft,
  model: { position },
  name: subject,
  releases,
  root,
  version,
}: Build): Iterable<Finding> {
  const recover = `run \`npx decoraft release --from ${draft?.code.id}\`.\n    ${RESET}`;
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
      JSON.stringify({ ...code.migration, by: undefined }),
    );
    if (other.number > one.number && ours === theirs) continue;
    yield {
      code: 'release-conflict',
      position,
      subject,
      message: `has two different migrations to version ${one.version}: ${relative(root, one.path)} and ${relative(root, other.path)}`,
      remedy:
        'Delete the release that was never deployed, and run `npx decoraft generate --reset-lock`. Its migration then leads to the next version.',
    };
  }
}

function* checkMigrate(build: Build, types: string): Iterable<Finding> {
  const { migrate } = build.model.evolution;
  if (!migrate) return;
  const { from = Infinity, position } = migrate;
  // The method of an earlier version may stay.
  if (from < build.version - 1 || (from === build.version - 1 && build.code.migration?.by === 'self')) return;
  const finding = { code: 'migration-types', position, subject: `${build.name}.migrate` } as const;
  yield build.releases.length === 0 && !build.draft
    ? {
        ...finding,
        message: 'has no release whose state it could convert',
        remedy: 'Keep the deployed code with `npx decoraft release --from REF`, or remove the method.',
      }
    : {
        ...finding,
        message: 'does not have the generated types of the next migration',
        remedy: `Write:${describeMigrate(build, types)}`,
      };
}

/** Compiles a `migrate()` that is not released yet against its types. Many projects never run the compiler. */
export function checkMigrationTypes(
  { code, model, name, releases, tsconfig }: Build,
  types: GeneratedFile,
): readonly Finding[] {
  const isReleased = releases.at(-1)?.code.fingerprint['migration'] === code.fingerprint['migration'];
  if (isReleased || code.migration?.by !== 'self') return [];
  const { position, range } = model.evolution.migrate!;
  const { project } = new UserProject(tsconfig);
  project.createSourceFile(types.path, types.text, { overwrite: true });
  const file = project.addSourceFileAtPath(range.path);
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
      subject: `${name}.migrate`,
      message: ts.flattenDiagnosticMessageText(messageText, ' '),
      remedy: 'Read the fields of the old state, and return values that have the types of the new fields.',
    }));
}
