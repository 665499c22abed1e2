/**
 * `npm run create -- DIR`: runs `decoraft init`, and installs the packages of this clone from tarballs in
 * `DIR/vendor/`. The project needs neither this clone nor a registry for them.
 */
import { Command } from 'commander';
import { copyFileSync, existsSync, mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join, relative, resolve, sep } from 'node:path';
import { attempt, editJson, pack, readJson, ROOT, run } from './workspace.mjs';

const SECTIONS = ['dependencies', 'devDependencies'];
const OTHER_LOCK_FILES = ['pnpm-lock.yaml', 'yarn.lock', 'bun.lock', 'bun.lockb'];

/** npm runs scripts in the root of the repository, and passes the user's directory in this variable. */
const cwd = process.env.INIT_CWD ?? process.cwd();

const program = new Command('npm run create --')
  .description(
    'Creates a project with the packages of this clone, and installs it. If the directory has a ' +
      'package.json, only adds or updates the packages.',
  )
  .argument('<dir>', 'The directory of the project, such as ../my-app.')
  .option('--react', 'Create a React application with a login, teams and a live list.')
  .showHelpAfterError()
  .parse();

try {
  create(resolve(cwd, program.args[0]), program.opts().react === true);
} catch (error) {
  console.error(`create: ${error.message}`);
  process.exitCode = 1;
}

function create(directory, isReact) {
  checkDirectory(directory);
  const nextSteps = existsSync(join(directory, 'package.json')) ? '' : init(directory, isReact);
  addPackages(directory, isReact);
  console.log('Installing…');
  install(directory);
  // `decoraft init` could not read these machines before their packages were installed.
  if (nextSteps && isReact)
    run([process.execPath, 'node_modules/@decoraft/cli/dist/main.js', 'generate'], { cwd: directory });
  console.log(
    `\nDecoraft is installed from ${relative(cwd, join(directory, 'vendor'))}. Commit that folder.`,
  );
  if (readJson(join(directory, 'package.json')).type !== 'module')
    console.log(
      'Most examples need "type": "module" in your package.json, but not those for Next.js and NestJS.',
    );
  if (nextSteps) console.log(`\nNext:${nextSteps.replace(/\n {2}npm run create .*/, '')}`);
}

function install(directory) {
  const command = ['npm', 'install', '--include=dev', '--no-audit', '--no-fund', '--loglevel=error'];
  run([...command, '--package-lock-only'], { cwd: directory });
  run([process.execPath, 'scripts/unlock-engine.mjs', directory]);
  // After the first command, npm takes the packages of an earlier run for current.
  for (const name of ['decoraft', '@decoraft'])
    rmSync(join(directory, 'node_modules', name), { recursive: true, force: true });
  run(command, { cwd: directory });
}

function checkDirectory(directory) {
  const [top] = relative(ROOT, directory).split(sep);
  const { workspaces } = readJson(join(ROOT, 'package.json'));
  if (top === '' || workspaces.some((pattern) => pattern.split('/')[0] === top))
    throw new Error(`${directory} is a part of Decoraft's own workspace; choose a path such as ../my-app`);
  const lockFile = OTHER_LOCK_FILES.find((name) => existsSync(join(directory, name)));
  // Other package managers would look up the packages' dependencies on each other in the registry.
  if (lockFile)
    throw new Error(`${directory} has a ${lockFile}, but the tarballs need npm; use a new directory`);
}

/** Returns the next steps that `decoraft init` suggests. */
function init(directory, isReact) {
  const main = join(ROOT, 'packages/cli/dist/main.js');
  const command = [process.execPath, main, 'init', directory, ...(isReact ? ['--react'] : [])];
  const { status, stderr, stdout } = attempt(command, { cwd });
  if (status !== 0) throw new Error(stderr.trim());
  const [files, nextSteps] = stdout.trim().split('\nNext:');
  console.log(files);
  return nextSteps;
}

function addPackages(directory, isReact) {
  const scratch = mkdtempSync(join(tmpdir(), 'decoraft-create-'));
  try {
    editJson(join(directory, 'package.json'), (manifest) => {
      const findSection = (name) => SECTIONS.find((section) => manifest[section]?.[name]);
      const names = ['decoraft', '@decoraft/collections', '@decoraft/cli', '@decoraft/codegen'];
      if (isReact || findSection('@decoraft/react')) names.push('@decoraft/react');
      if (findSection('better-auth')) names.push('@decoraft/better-auth');
      for (const tarball of getTarballs(names, scratch)) {
        const { name } = tarball;
        const isTool = name === '@decoraft/cli' || name === '@decoraft/codegen';
        const section = (manifest[findSection(name) ?? (isTool ? 'devDependencies' : 'dependencies')] ??= {});
        section[name] = replaceTarball(directory, section[name], tarball);
      }
      // npm would otherwise request the manifests of the packages that the others depend on, although it
      // then uses the tarballs. `$name` stands for the project's own dependency.
      manifest.overrides ??= {};
      for (const name of ['decoraft', '@decoraft/codegen']) manifest.overrides[name] = `$${name}`;
    });
  } finally {
    rmSync(scratch, { recursive: true, force: true });
  }
}

/** `npm run stacks` packs once for all its projects, and names the list of tarballs in this variable. */
function getTarballs(names, scratch) {
  const list = process.env.DECORAFT_TARBALLS;
  return list ? readJson(list).filter(({ name }) => names.includes(name)) : pack(names, scratch);
}

/** Copies a tarball into the project in place of the `previous` one. Returns its specifier. */
function replaceTarball(directory, previous, { integrity, path }) {
  const [, previousPath] = /^file:(vendor\/decoraft-[\w.-]+\.tgz)$/.exec(previous ?? '') ?? [];
  if (previousPath) rmSync(join(directory, previousPath), { force: true });
  // Two commits can have the same version, and npm installs a tarball again only if its name has changed.
  const hash = Buffer.from(integrity.replace('sha512-', ''), 'base64').toString('hex', 0, 4);
  const name = `vendor/${basename(path, '.tgz')}-${hash}.tgz`;
  mkdirSync(join(directory, 'vendor'), { recursive: true });
  copyFileSync(path, join(directory, name));
  return `file:${name}`;
}
