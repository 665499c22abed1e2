import { execFile } from 'node:child_process';
import { cpSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { LIMIT_MS } from '../../../compatibility/project.js';

type Edit = readonly [file: string, before: string, after: string];

const COMMAND = 'node_modules/decoraft/dist/entries/bin.js';
/** This repository lacks the plugin, which only the development server needs. */
const WITHOUT_REACT_PLUGIN: readonly Edit[] = [
  ['vite.config.ts', "import react from '@vitejs/plugin-react';", ''],
  ['vite.config.ts', ', react()', ''],
];

/** One production build of the React starter, whose packages are those of a built clone of Decoraft. */
export class Build {
  readonly folder: string;
  /** The number of its newest release. */
  release = 0;

  private constructor(folder: string) {
    this.folder = folder;
  }

  /** Creates the project with the command line of that clone. */
  static async create(folder: string, clone: string): Promise<Build> {
    await promisify(execFile)(process.execPath, [COMMAND, 'init', '--react', folder], { cwd: clone });
    return new Build(folder).#build(clone, WITHOUT_REACT_PLUGIN);
  }

  /** Continues the project in another folder, because nodes may still run this build. */
  upgrade(folder: string, clone: string): Promise<Build> {
    cpSync(this.folder, folder, { recursive: true });
    for (const name of ['node_modules', 'dist']) rmSync(join(folder, name), { recursive: true });
    return new Build(folder).#build(clone, []);
  }

  path(file: string): string {
    return join(this.folder, file);
  }

  /** Runs `npx decoraft`, and returns its output. Rejects with all output unless it exits with 0. */
  decoraft(...args: string[]): Promise<string> {
    return this.#run(COMMAND, ...args);
  }

  async #build(clone: string, edits: readonly Edit[]): Promise<this> {
    symlinkSync(join(clone, 'node_modules'), this.path('node_modules'));
    for (const [file, before, after] of edits) {
      const text = readFileSync(this.path(file), 'utf8');
      if (!text.includes(before)) throw new Error(`${file} does not contain ${before}`);
      writeFileSync(this.path(file), text.replace(before, after));
    }
    await this.decoraft('release');
    await this.#run(
      ...'node_modules/typescript-7/bin/tsc --noEmit false --rootDir src --outDir dist'.split(' '),
    );
    await this.#run('node_modules/vite/bin/vite.js', 'build');
    const page = readFileSync(this.path('dist/public/decoraft-page.json'), 'utf8');
    this.release = (JSON.parse(page) as { release: number }).release;
    return this;
  }

  async #run(...args: string[]): Promise<string> {
    const options = { cwd: this.folder, timeout: LIMIT_MS };
    const { stdout } = await promisify(execFile)(process.execPath, args, options).catch(
      (error: Error & { stdout: string }) => {
        throw new Error(`${error.message}\n${error.stdout}`);
      },
    );
    return stdout;
  }
}
