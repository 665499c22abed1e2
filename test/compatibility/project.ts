import { build } from 'esbuild';
import { execFile } from 'node:child_process';
import { cpSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { globSync } from 'tinyglobby';

export const APPLICATION = join(import.meta.dirname, 'application');
/** The secret of each cluster, and the key of its backup. */
export const SECRET = 'not-a-secret-0123456789abcdefghijklmnopqrstuvwxyz';
/** Only ends programs that hang. */
export const LIMIT_MS = 600_000;

const COMPILER_OPTIONS = {
  target: 'es2022',
  lib: ['es2023'],
  module: 'nodenext',
  types: ['node'],
  strict: true,
  experimentalDecorators: true,
  skipLibCheck: true,
  noEmit: true,
};

/** A user's project with the application, whose packages are those of one build of Decoraft. */
export class Project {
  readonly folder: string;
  /** The script of `npx decoraft`. */
  readonly command: string;

  /**
   * @param options.sources The folder with the classes and the node, and perhaps their releases and the lock.
   * @param options.decoraft A built clone.
   */
  constructor(folder: string, { decoraft, sources }: { decoraft: string; sources: string }) {
    this.folder = folder;
    mkdirSync(folder);
    cpSync(sources, folder, { recursive: true });
    cpSync(join(APPLICATION, 'client'), this.path('client'), { recursive: true });
    symlinkSync(join(decoraft, 'node_modules'), this.path('node_modules'));
    writeFileSync(this.path('package.json'), JSON.stringify({ name: 'bank', type: 'module' }));
    writeFileSync(this.path('tsconfig.json'), JSON.stringify({ compilerOptions: COMPILER_OPTIONS }));
    const manifest = readFileSync(this.path('node_modules/decoraft/package.json'), 'utf8');
    const { bin } = JSON.parse(manifest) as { bin: { decoraft: string } };
    this.command = this.path('node_modules/decoraft', bin.decoraft);
  }

  path(...parts: string[]): string {
    return join(this.folder, ...parts);
  }

  /** Does what a user does before each deployment. */
  async releaseAndBuild(): Promise<void> {
    await this.run([this.command, 'release']);
    const entryPoints = ['*.ts', '{client,generated,releases}/**/*.ts'].flatMap((pattern) =>
      globSync(pattern, { cwd: this.folder }),
    );
    await build({
      absWorkingDir: this.folder,
      entryPoints,
      outdir: 'dist',
      target: `node${process.versions.node}`,
    });
  }

  /** Runs Node.js in the project, and returns its output. Rejects with all output unless it exits with 0. */
  async run(args: readonly string[], variables: Readonly<Record<string, string>> = {}): Promise<string> {
    const options = { cwd: this.folder, env: { ...process.env, ...variables }, timeout: LIMIT_MS };
    const { stdout } = await promisify(execFile)(process.execPath, args, options).catch(
      (error: Error & { stdout: string }) => {
        throw new Error(`${error.message}\n${error.stdout}`);
      },
    );
    return stdout;
  }
}
