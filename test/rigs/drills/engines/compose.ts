import { deepStrictEqual } from 'node:assert';
import { type Build, LIMIT_S, type Platform, type Program } from './platform.js';
import type { Workspace } from './workspace.js';

const NODES = ['node-1', 'node-2', 'node-3'];
const UP = ['up', '--wait', `--wait-timeout=${LIMIT_S}`];

/** Runs `compose.yaml` as a project with a random name. */
export class Compose implements Platform {
  readonly #workspace: Workspace;
  #build: Build = 'first';

  constructor(workspace: Workspace) {
    this.#workspace = workspace;
  }

  async start(): Promise<void> {
    // Fills the cache, so that no compiler competes with the nodes later.
    for (const build of ['second', 'newer-node'] as const) {
      this.#build = build;
      await this.#run('build');
    }
    this.#build = 'first';
    await this.#run('build', 'decoraft');
    await this.#run(...UP, '--build');
    deepStrictEqual(new Set(await this.#inspect('.Config.Image')).size, 1, 'the nodes must share one image');
  }

  spawnTool(program: string, ...words: readonly string[]): Program {
    const run = ['--progress=quiet', 'run', '--rm', '-T', `--entrypoint=${program}`, 'decoraft'];
    return this.#workspace.spawn('docker', [...this.#prefix, ...run, ...words]);
  }

  async roll(build: Build): Promise<void> {
    this.#build = build;
    await this.#run('build');
    for (const id of NODES) await this.#run(...UP, id);
  }

  undo(): Promise<void> {
    return this.roll('first');
  }

  async replace(id: string, volume: 'kept' | 'lost'): Promise<void> {
    await this.#run('rm', '--stop', '--force', id);
    const name = `${this.#workspace.name}_${id.replace('node', 'data')}`;
    if (volume === 'lost') await this.#workspace.run('docker', ['volume', 'rm', name]);
    await this.#run(...UP, id);
  }

  readNodeVersion(id: string): Promise<string> {
    return this.#run('exec', '-T', '--interactive=false', id, 'node', '--version');
  }

  async countRestarts(): Promise<number> {
    return (await this.#inspect('.RestartCount')).reduce((sum, count) => sum + Number(count), 0);
  }

  async describe(): Promise<string> {
    return `${await this.#run('ps', '--all')}\n${await this.#run('logs', '--tail=50')}`;
  }

  async remove(): Promise<void> {
    await this.#run('--profile=tools', 'down', '--volumes', '--remove-orphans');
  }

  async #inspect(field: string): Promise<readonly string[]> {
    const ids = await this.#run('ps', '--all', '--quiet', ...NODES);
    const values = await this.#workspace.run('docker', [
      'inspect',
      `--format={{${field}}}`,
      ...ids.split('\n'),
    ]);
    return values.split('\n');
  }

  #run(...words: readonly string[]): Promise<string> {
    return this.#workspace.run('docker', [...this.#prefix, ...words]);
  }

  get #prefix(): readonly string[] {
    const file = this.#workspace.getPath(this.#build, 'compose.yaml');
    return ['compose', `--project-name=${this.#workspace.name}`, `--file=${file}`];
  }
}
