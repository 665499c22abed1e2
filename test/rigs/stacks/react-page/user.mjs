import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { until } from '../../../support/node-process.js';
import { findChromium, Page } from '../../../web/chromium.js';

const LIMIT_MS = 120_000;

/** A person with a browser of her own, who finds the controls of the starter by their names. */
export class User {
  static async open(context, url) {
    const page = await Page.open(findChromium(), url);
    context.after(() => page.close());
    return new User(page);
  }

  constructor(page) {
    this.page = page;
  }

  /** Returns the first truthy value of an expression. Evaluating fails while the page reloads. */
  async waitFor(expression) {
    try {
      return await until(expression, () => this.page.evaluate(expression).catch(() => undefined), LIMIT_MS);
    } catch (cause) {
      const text = await this.page.evaluate('document.body.innerText');
      throw new Error(`the page shows:\n${text}\n${this.page.console.slice(-5).join('\n')}`, { cause });
    }
  }

  async reload() {
    await this.page.evaluate('window.isOld = true, location.reload()');
    await this.waitFor('!window.isOld');
  }

  see(text) {
    return this.waitFor(`document.body.innerText.includes(${JSON.stringify(text)})`);
  }

  /** Waits for exactly these tasks. */
  seeTasks(...titles) {
    const shown = `[...document.querySelectorAll('section li span')].map((span) => span.textContent).join()`;
    return this.waitFor(`${shown} === ${JSON.stringify(titles.join())}`);
  }

  click(name) {
    const hasName = `(each) => (each.ariaLabel ?? each.textContent) === ${JSON.stringify(name)}`;
    return this.waitFor(`[...document.querySelectorAll('button, label')].find(${hasName}).click(), true`);
  }

  /** Types into inputs by their names, and submits their form. */
  async submit(fields) {
    for (const [name, text] of Object.entries(fields)) {
      await this.waitFor(`document.querySelector('input[name=${name}]:enabled').focus(), true`);
      await this.page.evaluate('document.activeElement.select()');
      await this.page.send('Input.insertText', { text });
    }
    await this.page.evaluate('document.activeElement.form.requestSubmit()');
  }

  async signUp(name, email, password) {
    await this.submit({ name, email, password });
    await this.see('Log out');
  }

  async createTeam(name) {
    await this.submit({ name });
    await this.waitFor(`location.search.startsWith('?team=')`);
  }

  /** Does nothing unless `SCREENSHOTS` names a folder. */
  async saveScreenshot(name, { width = 1_040, height = 540, scheme = 'light' } = {}) {
    if (!process.env.SCREENSHOTS) return;
    const { page } = this;
    await page.send('Emulation.setDeviceMetricsOverride', {
      width,
      height,
      deviceScaleFactor: 1.5,
      mobile: false,
    });
    await page.send('Emulation.setEmulatedMedia', {
      features: [{ name: 'prefers-color-scheme', value: scheme }],
    });
    await page.evaluate('document.activeElement.blur()');
    writeFileSync(join(process.env.SCREENSHOTS, `${name}.png`), await page.takeScreenshot());
  }
}
