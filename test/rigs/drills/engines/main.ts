/**
 * `npm run drill -- docker` and `npm run drill -- kubernetes`: deploy a new project with the files of `decoraft init`,
 * and run `scenario.ts`. The engine and the cluster have no defaults, because those could be production.
 */
import { resolve } from 'node:path';
import { Command, InvalidArgumentError } from 'commander';
import { Compose } from './compose.js';
import { Kubernetes, type KubernetesOptions } from './kubernetes.js';
import type { Platform } from './platform.js';
import { Scenario } from './scenario.js';
import { Workspace, type WorkspaceOptions } from './workspace.js';

const program = new Command('npm run drill --').showHelpAfterError();
addCommand('docker').action((options: WorkspaceOptions) =>
  drill(options, (workspace) => new Compose(workspace)),
);
addCommand('kubernetes')
  .requiredOption('--context <name>', 'The context of kubectl, such as kind-kind.', parseTarget)
  .requiredOption('--load <command>', "Copies the images after it to the cluster: 'kind load docker-image'.")
  .action((options: WorkspaceOptions & KubernetesOptions) =>
    drill(options, (workspace) => new Kubernetes(workspace, options)),
  );
await program.parseAsync();
// After a signal, the scenario may still be waiting.
process.exit();

function addCommand(name: string): Command {
  const toPath = (path: string) => resolve(process.env['INIT_CWD'] ?? '', path);
  return program
    .command(name)
    .requiredOption('--docker-host <url>', 'The engine, such as unix:///var/run/docker.sock.', parseTarget)
    .option('--base-image <image>', 'Replaces the base image of the Dockerfile.')
    .option('--newer-image <image>', 'A base image with a newer Node.js.', 'node:26-slim')
    .option('--project <dir>', 'Copy this installed starter, instead of installing a new project.', toPath);
}

function parseTarget(value: string): string {
  if (value === '')
    throw new InvalidArgumentError('An empty value would select your default; name the target.');
  return value;
}

async function drill(
  options: WorkspaceOptions,
  createPlatform: (workspace: Workspace) => Platform,
): Promise<void> {
  await using workspace = new Workspace(options);
  console.log(`Building ${workspace.name}…`);
  await workspace.prepare();
  const platform = createPlatform(workspace);
  try {
    await Promise.race([platform.start().then(() => new Scenario(platform).run()), rejectOnSignal()]);
    console.log('No call failed, and nothing was lost.');
  } catch (error) {
    console.error(await platform.describe().catch(String));
    console.error(error);
    process.exitCode = 1;
  }
  await platform.remove();
}

/** The listeners stay, so that a repeated signal does not interrupt the removal. */
function rejectOnSignal(): Promise<never> {
  return new Promise((_, reject) => {
    for (const signal of ['SIGINT', 'SIGTERM'])
      process.on(signal, () => reject(new Error(`received ${signal}`)));
  });
}
