/**
 * A new user who follows a page of the documentation word for word, in an empty temporary folder. So the page
 * is the only copy of its example. In the sections that a check follows:
 *
 * - a code block after `<!-- save: PATH -->` becomes that file;
 * - each line of any other `sh` block runs, and must succeed;
 * - a `sh` block after `<!-- start -->` is a server: it keeps running;
 * - a block after `<!-- skip -->`, and any other block, is only read.
 */
import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { after } from 'node:test';
import { pack, quote, ROOT } from '../../../scripts/workspace.mjs';
import { DOCUMENTED_TARBALL, USER_ENV } from '../../support/install.js';
import { freePeers, until } from '../../support/node-process.js';

/** Only ends programs that hang. */
const LIMIT_MS = 600_000;
const BLOCK = /(?:<!-- (save|file|start|skip)(?:: (\S+))? -->\n+)?^```(\w*)\n([^]*?)^```/gm;

let tarball;

/** Packs Decoraft once for all checks of this process. */
function getTarball() {
  if (tarball !== undefined) return tarball;
  const folder = mkdtempSync(join(tmpdir(), 'decoraft-tarball-'));
  process.on('exit', () => rmSync(folder, { recursive: true }));
  tarball = pack(folder);
  return tarball;
}

/**
 * Call it at the top of a `check.mjs`. The folder and all programs go after the last test of that file;
 * `KEEP=1` keeps the folder. The `ports` that the page names are replaced with free ones.
 * `page` may be a list, if a tutorial continues on another page.
 */
export async function createReader(page, { ports = [] } = {}) {
  const addresses = Object.entries(await freePeers(ports));
  const reader = new Reader(page, new Map(addresses.map(([port, free]) => [port, free.split(':')[1]])));
  after(() => reader.close());
  process.on('exit', () => reader.close());
  return reader;
}

class Reader {
  #folder = mkdtempSync(join(tmpdir(), 'decoraft-stack-'));
  #programs = new Set();
  #page;
  #ports;

  /** Starts as an empty folder that stands for the clone. `cd` changes it. */
  cwd = join(this.#folder, 'clone');

  env = {
    ...USER_ENV,
    npm_config_yes: 'true',
    NO_COLOR: '1',
  };

  /** Stops programs that have left their process group. It may run twice, and must not return a promise. */
  beforeClose = () => undefined;

  constructor(page, ports) {
    this.#page = page;
    this.#ports = ports;
    mkdirSync(this.cwd);
  }

  /** Returns the port that replaces one of the page. */
  port(documented) {
    return Number(this.#ports.get(String(documented)));
  }

  /** Returns the code blocks between a heading and the next one. */
  blocks(heading) {
    return Array.from(this.#readSection(heading).matchAll(BLOCK), ([, mark, path, language, code]) => ({
      mark,
      path,
      language,
      code: code.replaceAll(/\b\d{4,5}\b/g, (number) => this.#ports.get(number) ?? number),
    }));
  }

  /** Returns the rows of the table below a heading, as objects by column and without backticks. */
  table(heading) {
    const [columns, , ...rows] = this.#readSection(heading)
      .match(/(?<=^\|).*(?=\|$)/gm)
      .map((row) => row.split('|').map((cell) => cell.replaceAll('`', '').trim()));
    return rows.map((cells) => Object.fromEntries(columns.map((column, at) => [column, cells[at]])));
  }

  #readSection(heading) {
    const texts = [this.#page].flat().map((page) => readFileSync(join(ROOT, page), 'utf8'));
    const sections = texts.flatMap((text) => text.split(/^#{2,} /m));
    const section = sections.find((each) => each.startsWith(`${heading}\n`));
    return section ?? assert.fail(`${this.#page} has no heading "${heading}"`);
  }

  /** Creates a starter as the page about installing says, and enters it. */
  async createProject(folder) {
    await this.run(`mkdir ${folder} && cd ${folder} && npm init -y`);
    await this.run(`npm install ${DOCUMENTED_TARBALL} && npx decoraft init && npm install`);
  }

  /** Follows sections. Returns the `output` of their commands, and the `servers` that they started. */
  async follow(...headings) {
    const result = { output: '', servers: [] };
    for (const { code, language, mark, path } of headings.flatMap((heading) => this.blocks(heading))) {
      if (path !== undefined) this.save(path, code);
      else if (language !== 'sh' || mark === 'skip') continue;
      else
        for (const line of code.trim().split(/(?<!\\)\n/)) {
          if (mark === 'start') result.servers.push(this.start(line));
          else result.output += await this.run(line);
        }
    }
    return result;
  }

  read(path) {
    return readFileSync(resolve(this.cwd, path), 'utf8');
  }

  save(path, text) {
    mkdirSync(dirname(resolve(this.cwd, path)), { recursive: true });
    writeFileSync(resolve(this.cwd, path), text);
  }

  /** Runs a line of the shell, and returns its output. Rejects if it fails. */
  async run(line, env) {
    if (/^mkdir \S+ && cd /.test(line)) {
      for (const command of line.split(' && ')) await this.run(command, env);
      return '';
    }
    const [, folder] = /^cd (\S+)\s*(?:#.*)?$/.exec(line) ?? [];
    if (folder !== undefined) {
      this.cwd = resolve(this.cwd, folder);
      return '';
    }
    const { code, output } = await this.attempt(line, env);
    assert.equal(code, 0, `\`${line}\` failed:\n${output}`);
    return output;
  }

  /** Runs a line of the shell. Returns its exit `code` and `output`. */
  async attempt(line, env) {
    const program = this.start(line, env);
    const limit = setTimeout(() => void program.kill('SIGKILL'), LIMIT_MS);
    const code = await program.exited;
    clearTimeout(limit);
    return { code, output: program.output };
  }

  /** Starts a line of the shell in its own process group, as a terminal does. */
  start(line, env) {
    // A project needs its own copy of the tarball for `decoraft init --docker`.
    const install = () => `cp ${quote(getTarball())} decoraft.tgz && npm install ./decoraft.tgz`;
    const program = new Program(line.replace(`npm install ${DOCUMENTED_TARBALL}`, install), {
      cwd: this.cwd,
      env: { ...this.env, ...env },
    });
    this.#programs.add(program);
    void program.exited.then(() => this.#programs.delete(program));
    return program;
  }

  close() {
    this.beforeClose();
    for (const program of this.#programs) program.kill('SIGKILL');
    if (!process.env.KEEP) rmSync(this.#folder, { recursive: true, force: true, maxRetries: 5 });
  }
}

class Program {
  /** Standard output and standard error so far. */
  output = '';
  /** Resolves with the exit code, or the name of the signal, when the output is complete. */
  exited;
  #child;
  #hasExited = false;

  constructor(line, options) {
    this.#child = spawn('bash', ['-c', line], { ...options, detached: true, stdio: 'pipe' });
    this.#child.stdin.end();
    for (const stream of [this.#child.stdout, this.#child.stderr])
      stream.on('data', (data) => (this.output += data));
    this.exited = once(this.#child, 'close').then(([code, signal]) => {
      this.#hasExited = true;
      return code ?? signal;
    });
  }

  /** Returns the first match in the output. Rejects if the program ends without one. */
  async waitFor(pattern) {
    const find = () => pattern.exec(this.output) ?? this.#hasExited;
    const match = await until('', find, LIMIT_MS / 4).catch(() => true);
    assert.ok(match !== true, `the program has not printed ${pattern}:\n${this.output}`);
    return match;
  }

  /** Signals the whole process group. Returns `exited`. */
  kill(signal = 'SIGTERM') {
    try {
      if (!this.#hasExited) process.kill(-Number(this.#child.pid), signal);
    } catch (error) {
      if (error.code !== 'ESRCH') throw error;
    }
    return this.exited;
  }
}
