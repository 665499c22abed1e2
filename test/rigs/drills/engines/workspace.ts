import { ok } from 'node:assert';
import { execFile, spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { cpSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { createProject, pack } from '../../../support/install.js';
import type { Build, Program } from './platform.js';

const ROOT = fileURLToPath(new URL('../../../../', import.meta.url));
const MACHINE = 'src/key-value.machine.ts';
const QUERIES = `@qry getRelease(): number { return 1; }
  /** Spends minutes in one built-in function. */
  @qry search(): number { return 'a'.repeat(4_000_000).lastIndexOf('a'.repeat(60_000) + 'b'); }`;

export interface WorkspaceOptions {
  readonly dockerHost: string;
  readonly project?: string;
  readonly baseImage?: string;
  readonly newerImage: string;
}

/** A temporary directory with a copy of a new project for each build, and the programs that run in it. */
export class Workspace {
  /** Names the namespace or Compose project, and begins the name of each image. */
  readonly name = `decoraft-drill-${randomBytes(4).toString('hex')}`;
  readonly secret = randomBytes(32).toString('base64url');
  readonly #directory = mkdtempSync(join(tmpdir(), 'decoraft-drill-'));
  readonly #options: WorkspaceOptions;
  readonly #context: { readonly cwd: string; readonly env: NodeJS.ProcessEnv };

  constructor(options: WorkspaceOptions) {
    this.#options = options;
    // A context would override the host.
    const engine = { DOCKER_HOST: options.dockerHost, DOCKER_CONTEXT: undefined };
    this.#context = {
      cwd: this.#directory,
      env: { ...process.env, ...engine, DECORAFT_SECRET: this.secret },
    };
  }

  async prepare(): Promise<void> {
    const { baseImage, newerImage, project = await this.#createProject() } = this.#options;
    cpSync(project, this.getPath('first'), {
      recursive: true,
      filter: (path) => basename(path) !== 'node_modules',
    });
    symlinkSync(join(project, 'node_modules'), join(this.#directory, 'node_modules'));
    for (const file of ['load.ts', 'engines/client.ts'])
      cpSync(join(ROOT, 'test/rigs/drills', file), this.getPath('first', `drill/${file}`));
    await this.#runDecoraft('first', 'init', '--name', 'shop', '--docker', '--kubernetes');
    this.edit('first', MACHINE, /@qry/, `${QUERIES}\n  @qry`);
    await this.#runDecoraft('first', 'release');

    this.#copy('newer-node');
    this.edit('newer-node', 'Dockerfile', /^FROM node:\S+/gm, `FROM ${newerImage}`);
    if (baseImage) this.edit('first', 'Dockerfile', /^FROM node:\S+/gm, `FROM ${baseImage}`);

    this.#copy('second');
    this.edit('second', MACHINE, /return 1;/, 'return 2;');
    await this.#runDecoraft('second', 'release');
  }

  getPath(build: Build, file = ''): string {
    return join(this.#directory, build, file);
  }

  edit(build: Build, file: string, pattern: RegExp, replacement: string): void {
    const text = readFileSync(this.getPath(build, file), 'utf8');
    ok(text.search(pattern) >= 0, `${file} lacks ${String(pattern)}; adapt the drill to the template`);
    writeFileSync(this.getPath(build, file), text.replace(pattern, replacement));
  }

  /** Returns the name of the image. Its tag is the stage of the Dockerfile, or else the build. */
  async buildImage(build: Build, stage?: string): Promise<string> {
    const image = `${this.name}:${stage ?? build}`;
    const target = stage ? [`--target=${stage}`] : [];
    await this.run('docker', ['build', `--tag=${image}`, ...target, this.getPath(build)]);
    return image;
  }

  /** Returns the output. Rejects if the program fails. */
  async run(program: string, words: readonly string[], cwd = this.#directory): Promise<string> {
    const { stdout } = await promisify(execFile)(program, words, {
      ...this.#context,
      cwd,
      maxBuffer: 2 ** 26,
    });
    return stdout.trim();
  }

  spawn(program: string, words: readonly string[]): Program {
    return spawn(program, words, { ...this.#context, stdio: ['pipe', 'pipe', 'inherit'] });
  }

  /** Removes the images and the directory. The engine keeps its build cache. */
  async [Symbol.asyncDispose](): Promise<void> {
    try {
      const images = await this.run('docker', [
        'images',
        '--format={{.Repository}}:{{.Tag}}',
        `${this.name}*`,
      ]);
      if (images) await this.run('docker', ['rmi', '--no-prune', ...images.split('\n')]);
    } finally {
      rmSync(this.#directory, { recursive: true });
    }
  }

  async #createProject(): Promise<string> {
    const project = join(this.#directory, 'shop');
    await createProject(project, { tarball: await pack(this.#directory) });
    return project;
  }

  #copy(build: Build): void {
    cpSync(this.getPath('first'), this.getPath(build), { recursive: true });
  }

  async #runDecoraft(build: Build, ...words: readonly string[]): Promise<void> {
    const main = join(this.#directory, 'node_modules/@decoraft/cli/dist/main.js');
    await this.run(process.execPath, [main, ...words], this.getPath(build));
  }
}
