import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../support/node-process.js';
import { Page } from '../chromium.js';

const LIMIT_MS = 120_000;
const KEYS = {
  Enter: { windowsVirtualKeyCode: 13, text: '\r' },
  Escape: { windowsVirtualKeyCode: 27 },
};

/** Defines `skipTime(ms)`, which advances the monotonic clock of a page, and fires the timers that are then due. */
const FAKE_TIME = `{
  const [now, set, clear] = [performance.now.bind(performance), setTimeout, clearTimeout];
  const timers = new Map();
  let skippedMs = 0;
  performance.now = () => now() + skippedMs;
  window.clearTimeout = (id) => void (timers.delete(id), clear(id));
  window.setTimeout = (callback, delayMs = 0, ...args) => {
    const fire = () => (clearTimeout(id), callback(...args));
    const id = set(fire, delayMs);
    timers.set(id, { fire, dueMs: performance.now() + delayMs });
    return id;
  };
  window.skipTime = (ms) => {
    skippedMs += ms;
    for (const [id, { fire, dueMs }] of [...timers]) if (timers.has(id) && dueMs <= performance.now()) fire();
  };
}`;

/** Replaces the response for the route in `window.replacement`. Better Auth's client keeps the `fetch` of its start. */
const FAKE_RESPONSE = `{
  const send = fetch;
  window.fetch = async (url, options) => {
    const response = await send(url, options);
    const { route, status, body } = window.replacement ?? {};
    if (!route || !response.url.endsWith(route)) return response;
    delete window.replacement;
    return new Response(body, { status });
  };
}`;

/** A person with a browser of her own, who finds the controls of the starter by their names. */
export class User {
  readonly page: Page;
  /** The questions that the browser has shown. Its warning on leaving is `beforeunload`. */
  readonly dialogs: string[] = [];
  /** Her answer to those questions. */
  agrees = true;

  static async open(chromium: string, url: string, flags: readonly string[] = []): Promise<User> {
    const page = await Page.open(chromium, url, ['--window-size=1040,900', ...flags]);
    await page.send('Page.enable');
    await page.send('Page.addScriptToEvaluateOnNewDocument', { source: FAKE_TIME + FAKE_RESPONSE });
    return new User(page);
  }

  private constructor(page: Page) {
    this.page = page;
    page.events.on('Page.javascriptDialogOpening', ({ message, type }: { message: string; type: string }) => {
      this.dialogs.push(message || type);
      void page.send('Page.handleJavaScriptDialog', { accept: this.agrees });
    });
  }

  /** Returns the first value of an expression that is not false or undefined. Evaluating fails while the page loads. */
  async waitFor(expression: string): Promise<unknown> {
    try {
      return await until(expression, () => this.page.evaluate(expression).catch(() => undefined), LIMIT_MS);
    } catch (cause) {
      const text = String(await this.page.evaluate('document.body.innerText'));
      throw new Error(`the page shows:\n${text}\n${this.page.console.slice(-5).join('\n')}`, { cause });
    }
  }

  async visit(url: string): Promise<void> {
    await this.page.evaluate('window.isOld = true');
    await this.page.send('Page.navigate', { url });
    await this.waitFor('!window.isOld');
  }

  async reload(): Promise<void> {
    await this.page.evaluate('window.isOld = true, location.reload()');
    await this.waitFor('!window.isOld');
  }

  /** Lets the server handle the next request to a route, but passes another response to the page. */
  async replaceNextResponse(route: string, status: number, body: string): Promise<void> {
    await this.page.evaluate(`window.replacement = ${JSON.stringify({ route, status, body })}`);
  }

  async see(text: string): Promise<void> {
    await this.waitFor(`document.body.innerText.includes(${JSON.stringify(text)})`);
  }

  /** Waits for exactly these tasks, all of them saved. */
  async seeTasks(...titles: string[]): Promise<void> {
    await this.seeRows(...titles.map((title) => `${title} ✎ ×`));
  }

  /** Waits for exactly these texts in the rows of the tasks. */
  async seeRows(...texts: string[]): Promise<void> {
    const rows = `[...document.querySelectorAll('section li')]`;
    const shown = `${rows}.map((row) => row.innerText.replaceAll(/\\s+/g, ' ')).join()`;
    await this.waitFor(`${shown} === ${JSON.stringify(texts.join())}`);
  }

  /** Returns the texts of all error messages. */
  async readAlerts(): Promise<unknown> {
    return this.page.evaluate(`[...document.querySelectorAll('[role=alert]')].map((each) => each.innerText)`);
  }

  /** Clicks the first control with that name. Returns its position. */
  async click(name: string): Promise<Point> {
    const hasName = `(each) => (each.ariaLabel ?? each.textContent) === ${JSON.stringify(name)}`;
    const point = (await this.waitFor(`{
      const found = [...document.querySelectorAll('a, button:enabled, label')].find(${hasName});
      const control = found.control ?? found;
      control.scrollIntoView({ block: 'nearest' });
      const { x, y, width, height } = control.getBoundingClientRect();
      ({ x: x + width / 2, y: y + height / 2 });
    }`)) as Point;
    await this.clickAt(point, 1);
    return point;
  }

  /** @param clickCount 2 for the second click of a double-click. */
  async clickAt(point: Point, clickCount: number): Promise<void> {
    for (const type of ['mousePressed', 'mouseReleased'])
      await this.page.send('Input.dispatchMouseEvent', { type, ...point, button: 'left', clickCount });
  }

  /** @param autoRepeat Whether the key has been held down since its last press. */
  async press(key: keyof typeof KEYS, { autoRepeat = false } = {}): Promise<void> {
    await this.page.send('Input.dispatchKeyEvent', { type: 'keyDown', key, ...KEYS[key], autoRepeat });
  }

  /** Replaces the texts of inputs by their names. */
  async type(fields: Readonly<Record<string, string>>): Promise<void> {
    for (const [name, text] of Object.entries(fields)) {
      await this.waitFor(`document.querySelector('input[name=${name}]:enabled').focus(), true`);
      await this.page.evaluate('document.activeElement.select()');
      await this.page.send('Input.insertText', { text });
    }
  }

  /** Types where the focus is. */
  async typeOn(text: string): Promise<void> {
    await this.page.send('Input.insertText', { text });
  }

  /** Waits until the control with that name or label has the focus. */
  async seeFocus(name: string): Promise<void> {
    const names = '((each) => [each.name, each.ariaLabel, each.textContent])(document.activeElement)';
    await this.waitFor(`${names}.includes(${JSON.stringify(name)})`);
  }

  /** Waits until the input with that name has that text. */
  async seeValue(name: string, text: string): Promise<void> {
    await this.waitFor(`document.querySelector('[name=${name}]').value === ${JSON.stringify(text)}`);
  }

  async submit(fields: Readonly<Record<string, string>>): Promise<void> {
    await this.type(fields);
    await this.press('Enter');
  }

  async signUp(name: string, email: string, password: string): Promise<void> {
    await this.submit({ name, email, password });
    await this.see('Log out');
  }

  async createTeam(name: string): Promise<void> {
    await this.submit({ name });
    await this.waitFor(`location.search.startsWith('?team=')`);
  }

  /** Does nothing unless `SCREENSHOTS` names a folder. */
  async saveScreenshot(name: string, { width = 1_040, height = 540, scheme = 'light' } = {}): Promise<void> {
    const folder = process.env['SCREENSHOTS'];
    if (!folder) return;
    const { page } = this;
    const metrics = { width, height, deviceScaleFactor: 1.5, mobile: false };
    await page.send('Emulation.setDeviceMetricsOverride', metrics);
    await page.send('Emulation.setEmulatedMedia', {
      features: [{ name: 'prefers-color-scheme', value: scheme }],
    });
    await page.evaluate(
      'document.activeElement.blur(), document.getAnimations().forEach((each) => each.finish())',
    );
    writeFileSync(join(folder, `${name}.png`), await page.takeScreenshot());
    await page.send('Emulation.clearDeviceMetricsOverride');
  }
}

interface Point {
  readonly x: number;
  readonly y: number;
}
