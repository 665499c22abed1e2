/** The `package.json` that `decoraft init` finds in its directory. It says where the project gets Decoraft from. */
import { getErrorMessage } from 'decoraft/internal/base';
import { existsSync, readFileSync } from 'node:fs';
import { isAbsolute, join, normalize } from 'pathe';
import { readManifest, UsageError } from './command.js';
import { type PackageManager, PNPM_LINKS } from './installation.js';

type Section = Readonly<Record<string, string>>;

export interface ProjectManifest {
  readonly scripts?: Section;
  readonly dependencies?: Section;
  readonly devDependencies?: Section;
}

/** The script `test` that `npm init` writes. */
const PLACEHOLDER = /no test specified/;
/** The forms in which npm saves a git URL. */
const GIT_URL = /^(?:git[+:]|github:|gitlab:|bitbucket:|gist:)/;

/** Returns `undefined` if the directory has no `package.json`. */
export function readProjectManifest(directory: string): ProjectManifest | undefined {
  const path = join(directory, 'package.json');
  if (!existsSync(path)) return undefined;
  try {
    return { ...(JSON.parse(readFileSync(path, 'utf8').trim()) as ProjectManifest) };
  } catch (cause) {
    throw new UsageError(`cannot read ${path}: ${getErrorMessage(cause)}; repair that file`, { cause });
  }
}

/** Whether Decoraft was installed in the directory, and no project has been started there yet. */
export function isUnused(manifest: ProjectManifest, directory: string): boolean {
  return (
    findSource(manifest) !== undefined &&
    Object.values(manifest.scripts ?? {}).every((script) => PLACEHOLDER.test(script)) &&
    !existsSync(join(directory, 'decoraft.lock.json'))
  );
}

/** Returns the text of a template's manifest, with the dependencies and the further fields of the user's. */
export function mergeManifests(own: ProjectManifest, templateText: string, manager: PackageManager): string {
  const template = JSON.parse(templateText) as ProjectManifest;
  const links = manager === 'pnpm' ? PNPM_LINKS : {};
  // A node needs Decoraft in production, also if it was installed with `--save-dev`.
  const dependencies = { ...template.dependencies, ...own.dependencies, decoraft: findSource(own), ...links };
  const devDependencies = Object.entries({ ...template.devDependencies, ...own.devDependencies }).filter(
    ([name]) => !Object.hasOwn(dependencies, name),
  );
  const merged = { ...own, ...template, dependencies, devDependencies: Object.fromEntries(devDependencies) };
  return `${JSON.stringify(merged, undefined, 2)}\n`;
}

/** Whether the project installs Decoraft from a git URL. */
export function isFromGit(manifest: ProjectManifest | undefined): boolean {
  return GIT_URL.test(findSource(manifest ?? {}) ?? '');
}

/** Returns why the installation would fail in the Dockerfile, which has neither git nor any file outside of the project. */
export function findImageProblem(
  manifest: ProjectManifest | undefined,
  directory: string,
  manager: PackageManager,
): string | undefined {
  if (manager === 'yarn')
    return `${directory} uses Yarn, but the Dockerfile installs with npm or pnpm.\nNothing was written. Install the project with one of those, and repeat this command.`;
  const source = findSource(manifest ?? {}) ?? '';
  const path = source.startsWith('file:') ? normalize(source.slice('file:'.length)) : '';
  if (!isFromGit(manifest) && !isAbsolute(path) && !path.startsWith('../')) return undefined;
  return [
    `${join(directory, 'package.json')} installs Decoraft from ${source}, which a Docker build cannot reach.`,
    'Nothing was written. Put a tarball into the project, commit it, and repeat this command:',
    `  npm pack "${source}"`,
    `  ${manager} install ./decoraft-${readManifest().version}.tgz`,
  ].join('\n');
}

function findSource({ dependencies, devDependencies }: ProjectManifest): string | undefined {
  return dependencies?.['decoraft'] ?? devDependencies?.['decoraft'];
}
