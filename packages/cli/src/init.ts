import { InvalidArgumentError } from 'commander';
import { findLockPath, generate } from '@decoraft/codegen';
import { createSecret } from 'decoraft/server';
import { existsSync, mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, normalize, relative } from 'pathe';
import { fileURLToPath } from 'node:url';
import { type Platform, PLATFORMS, readDeploymentFiles } from './deployment-files.js';
import { write } from './generate.js';
import { type CliCommand, EXIT, type ExitCode, type Terminal, UsageError } from './command.js';
import { findInstallation, type PackageManager, PNPM_SETTINGS } from './installation.js';
import { resolveArgument } from './paths.js';
import {
  findImageProblem,
  isFromGit,
  isUnused,
  mergeManifests,
  readProjectManifest,
} from './project-manifest.js';
import { parseHosts, parseNodesPerHost, type SystemdHosts } from './systemd-hosts.js';

interface InitOptions extends Partial<Record<Platform, true>>, SystemdHosts {
  readonly name?: string;
  readonly react?: true;
}

const ALLOW_GIT = `# Decoraft comes from a git URL, which npm 12 refuses by default. This allows only the URLs in package.json.
allow-git=root
`;

/** `decoraft init`: creates a project with a cluster that runs. */
export const initCommand: CliCommand<InitOptions> = {
  define: (command) =>
    command
      .description(
        'Creates a project: a machine, its generated client, a node, a script that starts three nodes, ' +
          'a script that calls them, and a test with simulated faults. Then prints the next steps. Writes ' +
          'nothing if one of the files already exists. It completes a package.json that has Decoraft as a ' +
          'dependency, and no scripts yet.\n\n' +
          'In an existing project, --docker, --kubernetes and --systemd add only their own ' +
          'files, and keep those that exist. With --react, or if the project has the src/server/web.ts of that ' +
          'starter, they also deploy the page.\n\n' +
          'Exits with 0 on success, 1 if files already exist or an image could not install Decoraft, 2 for invalid arguments.',
      )
      .argument('[dir]', 'Default: the current directory.')
      .option(
        '--name <name>',
        'The name of the new package. Default: the name of the directory.',
        parsePackageName,
      )
      .option('--react', 'Create a React application instead, with a login, teams and a live list.')
      .option('--docker', 'Add a Dockerfile, and compose.yaml with three nodes.')
      .option(
        '--kubernetes',
        'Add a Dockerfile, and kubernetes.yaml with a StatefulSet, services and a disruption budget.',
      )
      .option('--systemd', 'Add a service unit, and for a page the configuration of a proxy.')
      .option(
        '--hosts <name=address,…>',
        'With --systemd: the output of `hostname` on each host, and its address.',
        parseHosts,
      )
      .option(
        '--nodes-per-host <count>',
        'With --systemd: one node uses one core. Default: 1.',
        parseNodesPerHost,
      ),
  run,
};

async function run(
  [given = '.']: readonly string[],
  options: InitOptions,
  terminal: Terminal,
): Promise<ExitCode> {
  const directory = resolveArgument(terminal.cwd, given);
  const { name = getPackageName(basename(directory)), react: isReact = false } = options;
  const platforms = PLATFORMS.filter((platform) => options[platform]);
  const hasHosts = (options.hosts ?? options.nodesPerHost) !== undefined;
  if (hasHosts && !options.systemd)
    throw new UsageError(
      '--hosts and --nodes-per-host need --systemd; in kubernetes.yaml, set replicas instead',
    );
  const servesPage = isReact || existsSync(join(directory, 'src/server/web.ts'));
  const manifest = readProjectManifest(directory);
  const { manager, root } = manifest
    ? findInstallation(directory)
    : ({ manager: 'npm', root: directory } as const);
  const deployment = readDeploymentFiles(platforms, name, servesPage, manager, options);
  if (
    hasHosts &&
    reportOutdated(readDeploymentFiles(['systemd'], name, servesPage, manager, options), directory, terminal)
  )
    return EXIT.failed;
  const imageProblem = deployment.has('Dockerfile')
    ? findImageProblem(manifest, directory, manager)
    : undefined;
  if (imageProblem !== undefined) {
    terminal.printError(imageProblem);
    return EXIT.failed;
  }
  const isInstalled = manifest !== undefined && isUnused(manifest, directory);
  if (deployment.size > 0 && manifest !== undefined && !isInstalled) {
    writeMissing(deployment, directory, terminal);
    terminal.print('The files expect src/node.ts to call startNode without id, peers and dataDir.');
    terminal.print('Before each build, run `npx decoraft release`, and commit its files.');
    return EXIT.done;
  }
  const files = readTemplates(name, isReact);
  if (isInstalled) files.set('package.json', mergeManifests(manifest, files.get('package.json')!, manager));
  if (isFromGit(manifest)) files.set('.npmrc', files.get('.npmrc')! + ALLOW_GIT);
  // Within a workspace, this file would start another one.
  if (manager === 'pnpm' && root === directory) files.set('pnpm-workspace.yaml', PNPM_SETTINGS);
  // The user's own settings, such as a registry, must stay.
  for (const path of ['.npmrc', 'pnpm-workspace.yaml'])
    if (existsSync(join(directory, path))) files.delete(path);
  const existing = [...files.keys()].filter(
    (path) => existsSync(join(directory, path)) && !(isInstalled && path === 'package.json'),
  );
  if (existing.length > 0) {
    for (const path of existing)
      terminal.printError(`${toRelative(terminal, join(directory, path))}: already exists`);
    terminal.printError('Nothing was written. Choose a new directory.');
    return EXIT.failed;
  }
  for (const [path, text] of files) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), text, path === '.env' ? { mode: 0o600 } : {});
    terminal.print(`wrote ${toRelative(terminal, join(directory, path))}`);
  }
  writeMissing(deployment, directory, terminal);
  // The machines of the React starter import Decoraft's login. If that is not installed yet, Vite generates them.
  // Under pnpm, the link to the login only exists after the next installation.
  const hasLogin = isInstalled && manager !== 'pnpm';
  if (hasLogin || !isReact) {
    const result = generate({ cwd: directory, lockPath: findLockPath(directory) });
    if (write(result, terminal) !== EXIT.done) return EXIT.failed;
  }
  for (const line of nextSteps(directory, { isInstalled, isReact, manager }, terminal)) terminal.print(line);
  if (deployment.size > 0)
    terminal.print(`  ${manager} run release     keeps the code; run it before each deployment`);
  return EXIT.done;
}

/** To keep such a file would ignore the given hosts, and to replace it could lose the user's changes. */
function reportOutdated(files: ReadonlyMap<string, string>, directory: string, terminal: Terminal): boolean {
  const outdated = [...files].filter(([name, text]) => {
    const path = join(directory, name);
    return existsSync(path) && readFileSync(path, 'utf8') !== text;
  });
  if (outdated.length === 0) return false;
  for (const [name] of outdated)
    terminal.printError(`${toRelative(terminal, join(directory, name))}: already exists with other content`);
  terminal.printError(
    'Nothing was written. Move your own variables to the file that EnvironmentFile names, delete these files, and repeat the command.',
  );
  return true;
}

function writeMissing(files: ReadonlyMap<string, string>, directory: string, terminal: Terminal): void {
  for (const [name, text] of files) {
    const path = join(directory, name);
    const exists = existsSync(path);
    if (!exists) writeFileSync(path, text);
    terminal.print(`${exists ? 'kept' : 'wrote'} ${toRelative(terminal, path)}`);
  }
}

function nextSteps(
  directory: string,
  {
    isInstalled,
    isReact,
    manager,
  }: { readonly isInstalled: boolean; readonly isReact: boolean; readonly manager: PackageManager },
  terminal: Terminal,
): readonly string[] {
  const path = toRelative(terminal, directory);
  const enter = path === '' ? [] : [`  cd ${quotePath(path)}`];
  return [
    '',
    'Next:',
    ...enter,
    // The name alone would download a stranger's package from the registry.
    isInstalled
      ? `  ${manager} install         installs TypeScript and the other tools`
      : '  npm install SOURCE  installs all; SOURCE is the tarball or the git URL of Decoraft',
    ...(isReact
      ? [
          `  ${manager} test            tests the machines and their access rules`,
          `  ${manager} start           serves the page and the login, and runs a node`,
        ]
      : [
          `  ${manager} test            tests the machine with simulated faults`,
          `  ${manager} start           starts a cluster of three nodes on this computer`,
          `  ${manager} run dev         starts one node, which runs your new code when you save a file`,
          `  ${manager} run client      calls the cluster; run it in another terminal`,
        ]),
  ];
}

/** Quotes a path in a way that every shell accepts. */
function quotePath(path: string): string {
  return /^[\w./\\:-]+$/.test(path) ? path : `"${path}"`;
}

/** Returns `path` relative to the working directory. */
function toRelative({ cwd }: Terminal, path: string): string {
  return relative(cwd, path);
}

const PACKAGE_NAME = /^(?=.{1,214}$)(?:@[a-z0-9~-][a-z0-9._~-]*\/)?[a-z0-9~-][a-z0-9._~-]*$/;

function parsePackageName(name: string): string {
  if (PACKAGE_NAME.test(name)) return name;
  throw new InvalidArgumentError('It must be a valid npm package name.');
}

/** Derives a valid npm package name from the name of a directory. */
function getPackageName(folder: string): string {
  const name = folder
    .toLowerCase()
    .replaceAll(/[^a-z0-9._-]+/g, '-')
    .replaceAll(/^[^a-z0-9]+|-+$/g, '');
  return PACKAGE_NAME.test(name) ? name : 'cluster';
}

/** Returns the files of a new project by path, with all values inserted. */
function readTemplates(name: string, isReact: boolean): Map<string, string> {
  const directory = fileURLToPath(
    new URL(isReact ? '../templates-react/' : '../templates/', import.meta.url),
  );
  const paths = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((path) => statSync(join(directory, path)).isFile())
    .map((path) => normalize(path))
    .toSorted();
  return new Map(
    paths.map((path) => [getOutputName(path), fill(readFileSync(join(directory, path), 'utf8'), name)]),
  );
}

/** Templates with these names would affect the CLI package itself, so they have a prefix. */
const OUTPUT_NAMES: ReadonlyMap<string, string> = new Map([
  ['_package.json', 'package.json'],
  ['_tsconfig.json', 'tsconfig.json'],
  ['_gitignore', '.gitignore'],
  ['_npmrc', '.npmrc'],
  ['_prettierignore', '.prettierignore'],
  ['_env', '.env'],
  ['_AGENTS.md', 'AGENTS.md'],
]);

function getOutputName(path: string): string {
  return OUTPUT_NAMES.get(path) ?? path;
}

function fill(text: string, name: string): string {
  return text.replaceAll('{{name}}', name).replaceAll('{{secret}}', createSecret);
}
