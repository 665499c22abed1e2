/** Compares the classes of a run with their past: the lock and the releases. */
import { getErrorMessage } from 'decoraft/internal/base';
import { existsSync } from 'node:fs';
import { dirname } from 'pathe';
import { planAppFiles } from './app-files.js';
import { checkNameChanges } from './check/name-checks.js';
import { getImportSpecifier, stateFileName } from './emit/imports.js';
import { emitStateTypes } from './emit/state.js';
import { lockText } from './lock/lock-text.js';
import { type CurrentClass, isLockedMachine } from './lock/lock.js';
import { matchWithLock, toCurrentClass } from './lock/update.js';
import type { NamedClass } from './model.js';
import type { Finding } from './problem.js';
import { type GeneratedFile, type GenerateOptions, readImportExtensions } from './project.js';
import { toLinkParts } from './releases/links.js';
import { checkBuild } from './releases/checks.js';
import { checkMigrationTypes } from './releases/migration-checks.js';
import { type Build, planBuild } from './releases/plan.js';
import { checkCalledServices } from './releases/services.js';
import { checkSharedModules, planReleaseFiles, updateImports } from './releases/shared-modules.js';

export interface EvolutionOptions extends GenerateOptions {
  /** Absolute paths of the files that were searched for classes. */
  readonly sources: ReadonlySet<string>;
  readonly getDirectory: (model: NamedClass) => string;
  readonly getTsconfig: (model: NamedClass) => string | undefined;
}

export interface Evolution {
  /** The services and the {@link builds}. */
  readonly classes: readonly CurrentClass[];
  readonly builds: readonly Build[];
  /** The lock, the types of the states, `server.ts` and `client.ts`, and the drafts that have become releases. */
  readonly files: readonly GeneratedFile[];
  /** Absolute paths of generated files to delete. */
  readonly orphans: readonly string[];
  readonly findings: readonly Finding[];
}

export function planEvolution(models: readonly NamedClass[], options: EvolutionOptions): Evolution {
  const { cwd, getTsconfig, lockPath, repairsMigration = false, resetsLock = false, sources } = options;
  const { omitsBundlePart = false } = options;
  const root = lockPath === undefined ? cwd : dirname(lockPath);
  const matched = matchWithLock(
    lockPath,
    models.map((model) => toCurrentClass(model, root)),
    sources,
  );
  const findings = [...matched.findings];
  const readServices = matched.pairs.map(({ now }) => now).filter(({ kind }) => kind === 'service');
  const services = [...readServices, ...matched.unread.filter(({ kind }) => kind === 'service')];
  const getImportExtension = readImportExtensions(options);
  const builds = matched.pairs.flatMap(({ before, now: { model, ...now } }) => {
    if (model.kind === 'service') return [];
    try {
      const previous = isLockedMachine(before) ? before : undefined;
      const importExtension = getImportExtension(dirname(model.sourcePath));
      const tsconfig = getTsconfig(model);
      return [
        planBuild(
          { ...now, model, links: toLinkParts(model.code.links, models) },
          {
            root,
            previous,
            omitsBundlePart,
            repairsMigration,
            resetsLock,
            services,
            tsconfig,
            importExtension,
          },
        ),
      ];
    } catch (thrown) {
      findings.push(createEditedFinding(model, getErrorMessage(thrown)));
      return [];
    }
  });
  const senders = [
    ...matched.unread,
    ...builds.flatMap(({ draft, releases }) => [draft, ...releases.filter(({ isPruned }) => !isPruned)]),
  ].filter(isLockedMachine);
  for (const { model, releases } of builds)
    findings.push(...checkSharedModules(releases).map((message) => createEditedFinding(model, message)));
  const files = findings.some(({ code }) => code === 'release-edited')
    ? []
    : builds.flatMap(planReleaseUpdates);
  for (const build of builds.filter(
    ({ draft, model, releases }) => draft || releases.length > 0 || model.evolution.migrate,
  )) {
    const path = `${options.getDirectory(build.model)}/${stateFileName(build.model)}`;
    const types = { path, text: emitStateTypes(build, path) };
    const specifier = getImportSpecifier(
      { path: build.model.sourcePath, importExtension: getImportExtension(dirname(path)) },
      path,
    );
    const losses = checkBuild(build, senders, specifier);
    findings.push(...(losses.length > 0 ? losses : checkMigrationTypes(build, types)));
    findings.push(...checkNameChanges(build.model, build.draft, build.releases));
    findings.push(...checkCalledServices(build, services));
    if (build.releases.length > 0) files.push(types);
  }
  const classes = [...builds, ...readServices];
  if (lockPath !== undefined)
    files.push({ path: lockPath, text: lockText({ classes: [...matched.unread, ...classes] }) });
  const app = planAppFiles([...matched.unread, ...classes], root, options);
  return {
    classes,
    builds,
    files: [...files, ...app.files],
    orphans: app.orphans,
    findings: [...findings, ...app.findings],
  };
}

/** A release without a file is a draft that a migration needs. */
function planReleaseUpdates({ importExtension, releases }: Build): readonly GeneratedFile[] {
  return releases.flatMap((release) =>
    existsSync(release.path)
      ? updateImports(release, importExtension)
      : planReleaseFiles(release, importExtension),
  );
}

function createEditedFinding({ name, position }: NamedClass, message: string): Finding {
  return {
    code: 'release-edited',
    position,
    subject: name,
    message,
    remedy: 'Restore the file from git, and exclude the releases from tools that change code.',
  };
}
