import { type ChildProcess, spawn } from 'node:child_process';
import { EventEmitter } from 'node:events';
import { accessSync, constants, mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import type { TestContext } from 'vitest';
import { WebSocket } from 'ws';
import { until } from '../support/node-process.js';

const NAMES = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable'];
/** Long enough for two cores under a load of fifteen. */
const START_LIMIT_MS = 60_000;

/** Flags that disable background requests. Without them, Chromium contacts its vendor at every start. */
const QUIET = [
  '--headless',
  '--no-sandbox',
  '--disable-gpu',
  '--disable-quic',
  '--disable-dev-shm-usage',
  '--no-first-run',
  '--disable-background-networking',
  '--disable-component-update',
  '--disable-sync',
];

interface Answer {
  readonly id?: number;
  readonly method?: string;
  readonly params?: unknown;
  readonly error?: { readonly message: string };
  readonly result?: {
    readonly data?: string;
    readonly result?: { readonly value?: unknown };
    readonly exceptionDetails?: { readonly text: string; readonly exception?: { description?: string } };
  };
}

/** Returns the path of Chromium: `CHROMIUM` if set, otherwise the first one in `PATH`. */
export function findChromium(): string | undefined {
  const { CHROMIUM: configured, PATH: path = '' } = process.env;
  const onPath = path.split(delimiter).flatMap((folder) => NAMES.map((name) => join(folder, name)));
  return (configured === undefined ? onPath : [configured]).find(isExecutable);
}

/** Returns the path of the browser. Skips the test with a message if there is none. */
export function chromiumFor(context: TestContext): string {
  const chromium = findChromium();
  if (chromium !== undefined) return chromium;
  const reason = 'there is no Chromium on this computer (apt-get install chromium)';
  console.warn(`NOT RUN, because ${reason}: ${context.task.name}`);
  return context.skip(reason);
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** A page in a headless browser, controlled through the DevTools protocol. */
export class Page {
  readonly #browser: ChildProcess;
  readonly #socket: WebSocket;
  readonly #profile: string;
  readonly #waiting = new Map<number, (answer: Answer) => void>();
  #lastId = 0;
  /** Console messages and uncaught errors of the page. */
  readonly console: string[] = [];
  /** Emits the events of the DevTools protocol by their names, with their parameters. */
  readonly events = new EventEmitter();

  private constructor(browser: ChildProcess, socket: WebSocket, profile: string) {
    this.#browser = browser;
    this.#socket = socket;
    this.#profile = profile;
    socket.on('message', (data: Buffer) => this.#receive(JSON.parse(data.toString()) as Answer));
  }

  static async open(chromium: string, url: string, flags: readonly string[] = []): Promise<Page> {
    const profile = mkdtempSync(join(tmpdir(), 'decoraft-chromium-'));
    const options = [
      ...QUIET,
      ...flags,
      `--user-data-dir=${profile}`,
      '--remote-debugging-port=0',
      'about:blank',
    ];
    const browser = spawn(chromium, options, { stdio: ['ignore', 'ignore', 'pipe'], detached: true });
    try {
      const port = await getPort(browser);
      const socket = new WebSocket(await until('Chromium has a page', () => firstPage(port)));
      await new Promise((resolve, reject) => socket.once('open', resolve).once('error', reject));
      const page = new Page(browser, socket, profile);
      await page.send('Runtime.enable');
      await page.send('Log.enable');
      await page.send('Page.navigate', { url });
      return page;
    } catch (error) {
      await stop(browser, profile);
      throw error;
    }
  }

  /** Evaluates an expression in the page and awaits its value. */
  async evaluate(expression: string): Promise<unknown> {
    const { result } = await this.send('Runtime.evaluate', {
      expression,
      awaitPromise: true,
      returnByValue: true,
    });
    const thrown = result?.exceptionDetails;
    if (thrown) throw new Error(`${expression}: ${thrown.exception?.description ?? thrown.text}`);
    return result?.result?.value;
  }

  /** Returns a PNG. */
  async takeScreenshot(): Promise<Buffer> {
    const { result } = await this.send('Page.captureScreenshot');
    return Buffer.from(result!.data!, 'base64');
  }

  async close(): Promise<void> {
    this.#socket.terminate();
    await stop(this.#browser, this.#profile);
  }

  /** Calls a method of the DevTools protocol. */
  async send(method: string, params: unknown = {}): Promise<Answer> {
    const id = ++this.#lastId;
    const answer = await new Promise<Answer>((resolve) => {
      this.#waiting.set(id, resolve);
      this.#socket.send(JSON.stringify({ id, method, params }));
    });
    if (answer.error) throw new Error(`${method}: ${answer.error.message}`);
    return answer;
  }

  #receive(answer: Answer): void {
    if (answer.id !== undefined) {
      this.#waiting.get(answer.id)?.(answer);
      this.#waiting.delete(answer.id);
    } else if (/consoleAPICalled|exceptionThrown|entryAdded/.test(answer.method ?? '')) {
      this.console.push(JSON.stringify(answer.params));
    } else if (answer.method) {
      this.events.emit(answer.method, answer.params);
    }
  }
}

/** Reads the port that Chromium has chosen from its output. */
function getPort(browser: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let said = '';
    const fail = (why: string): void => reject(new Error(`Chromium ${why}: ${said}`));
    const timer = setTimeout(() => fail(`reported no port within ${START_LIMIT_MS} ms`), START_LIMIT_MS);
    browser.stderr?.on('data', (chunk: Buffer) => {
      said += chunk.toString();
      const [, port] = /DevTools listening on ws:\/\/[^:]+:(\d+)\//.exec(said) ?? [];
      if (port === undefined) return;
      clearTimeout(timer);
      resolve(port);
    });
    browser.once('error', (error) => fail(error.message));
    browser.once('exit', (code) => fail(`ended with ${code}`));
  });
}

async function firstPage(port: string): Promise<string | undefined> {
  const response = await fetch(`http://127.0.0.1:${port}/json/list`);
  const targets = (await response.json()) as readonly { type: string; webSocketDebuggerUrl: string }[];
  return targets.find(({ type }) => type === 'page')?.webSocketDebuggerUrl;
}

async function stop(browser: ChildProcess, profile: string): Promise<void> {
  if (browser.pid !== undefined && browser.exitCode === null && browser.signalCode === null) {
    const gone = new Promise((resolve) => browser.once('exit', resolve));
    // Also kill its child processes, which would otherwise keep writing to the profile.
    process.kill(-browser.pid, 'SIGKILL');
    await gone;
  }
  await rm(profile, { recursive: true, force: true, maxRetries: 50, retryDelay: 100 });
}
