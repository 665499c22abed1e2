/** How a project has installed Decoraft: its package manager, and what that manager needs. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'pathe';

export type PackageManager = 'npm' | 'pnpm' | 'yarn';

export interface Installation {
  readonly manager: PackageManager;
  /** The directory of the lock file. In a workspace, it lies above the project. */
  readonly root: string;
}

const LOCK_FILES: readonly (readonly [string, PackageManager])[] = [
  ['package-lock.json', 'npm'],
  ['pnpm-lock.yaml', 'pnpm'],
  ['yarn.lock', 'yarn'],
];

/** The folders in `packages/` of Decoraft that a project imports as `@decoraft/…`. */
const PARTS = ['better-auth', 'cli', 'collections', 'react'];

/** pnpm shows a project only the dependencies that its own manifest lists. */
export const PNPM_LINKS: Readonly<Record<string, string>> = Object.fromEntries(
  PARTS.map((part) => [`@decoraft/${part}`, `link:node_modules/decoraft/packages/${part}`]),
);

/** The text of `pnpm-workspace.yaml`. pnpm fails if a package has an install script that this file does not list. */
export const PNPM_SETTINGS = `# These packages get their binaries as dependencies, and work without their install scripts.
allowBuilds:
  esbuild: false
  msgpackr-extract: false
`;

/** Follows the nearest lock file. A project without one uses npm. */
export function findInstallation(directory: string): Installation {
  for (let root = directory; ; root = dirname(root)) {
    const found = LOCK_FILES.find(([name]) => existsSync(join(root, name)));
    if (found) return { manager: found[1], root };
    if (dirname(root) === root) return { manager: 'npm', root: directory };
  }
}

/** Returns why Decoraft cannot work as it is installed in a project, and the remedy. */
export function findInstallationProblem(directory: string): string | undefined {
  // The generator reads and bundles the files of packages, which Plug'n'Play keeps in archives.
  if (process.versions['pnp'] !== undefined)
    return "Yarn's Plug'n'Play is not supported; run `yarn config set nodeLinker node-modules && yarn install`";
  const modules = join(directory, 'node_modules');
  const expected = readVersion(join(modules, 'decoraft'));
  if (expected === undefined) return undefined;
  // A separate package hides the part of that name, and would run against the internals of another version.
  for (const name of Object.keys(PNPM_LINKS)) {
    const version: string = readVersion(join(modules, name)) ?? expected;
    if (version !== expected)
      return (
        `${join(modules, name)} is a separate package of version ${version}, but decoraft ${expected} contains that part; ` +
        `remove ${name} from package.json, and install again as node_modules/decoraft/docs/start/install.md describes`
      );
  }
  return undefined;
}

function readVersion(folder: string): string | undefined {
  const path = join(folder, 'package.json');
  if (!existsSync(path)) return undefined;
  return (JSON.parse(readFileSync(path, 'utf8')) as { readonly version?: string }).version;
}
