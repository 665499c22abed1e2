import { run } from '@decoraft/cli';
import {
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { build } from 'vite';
import { withFastTsconfig } from '../support/fast-tsconfig.js';

export type Files = Readonly<Record<string, string>>;

/** The project of a user, in a temporary directory with the packages of this repository. */
export class Project {
  readonly root = realpathSync(mkdtempSync(join(tmpdir(), 'decoraft-releases-')));

  constructor(files: Files) {
    symlinkSync(fileURLToPath(new URL('../../node_modules', import.meta.url)), this.path('node_modules'));
    this.write({ 'package.json': '{ "type": "module" }', ...withFastTsconfig(files) });
  }

  path(file: string): string {
    return join(this.root, file);
  }

  write(files: Files): void {
    for (const [file, text] of Object.entries(files)) {
      mkdirSync(dirname(this.path(file)), { recursive: true });
      writeFileSync(this.path(file), text);
    }
  }

  replace(file: string, before: string, after: string): void {
    const text = readFileSync(this.path(file), 'utf8');
    if (!text.includes(before)) throw new Error(`${file} does not contain ${before}`);
    this.write({ [file]: text.replaceAll(before, after) });
  }

  remove(file = '.'): void {
    rmSync(this.path(file), { recursive: true, force: true });
  }

  /** Runs the command line, and returns all that it prints. Throws for another exit code than `expected`. */
  async decoraft(line: string, expected = 0): Promise<string> {
    let output = '';
    const print = (text: string): void => void (output += `${text}\n`);
    const terminal = {
      cwd: this.root,
      print,
      printError: print,
      printOver: undefined,
      untilInterrupted: () => new Promise<void>(() => undefined),
    };
    const code = await run(line.split(' '), terminal);
    if (code !== expected) throw new Error(`decoraft ${line} has exited with ${code}:\n${output}`);
    return output;
  }

  /** Bundles and minifies a program, with another bundler than that of the releases. Returns its path. */
  async bundle(entry: string, name: string): Promise<string> {
    await build({
      root: this.root,
      configFile: false,
      logLevel: 'silent',
      ssr: { noExternal: true, external: ['decoraft'] },
      build: { ssr: entry, outDir: `dist/${name}`, minify: true },
    });
    return this.path(`dist/${name}/${entry.replace(/ts$/, 'js')}`);
  }
}
