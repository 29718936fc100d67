import { deepStrictEqual } from 'node:assert';
import { join } from 'node:path';
import axe from 'axe-core';
import type { Browser, Locator, Page } from 'playwright-core';
import { until } from '../support/until.js';

const DESKTOP = { width: 1360, height: 860 };
const PHONE = { width: 360, height: 740 };
const WAIT_MS = 20_000;
/** Set it to a folder to get a picture of every screen. */
const SCREENSHOTS = process.env['CONSOLE_SCREENSHOTS'];
/** Reports each toast as it appears, because it disappears after a few seconds. */
const REPORT_TOASTS = `new MutationObserver((changes) => {
  for (const node of changes.flatMap(({ addedNodes }) => [...addedNodes]))
    if (node.matches?.('.toast') && node.checkVisibility()) reportToast(node.textContent);
}).observe(document, { childList: true, subtree: true })`;

/** The console in a browser tab. It records everything that a page must never do. */
export class ConsoleTab {
  private readonly problems: string[] = [];
  private readonly toasts: string[] = [];

  private constructor(
    readonly page: Page,
    origin: string,
  ) {
    page.on('pageerror', (error) => this.problems.push(`uncaught: ${error.stack}`));
    // Chromium reports a CSP violation as a console error.
    page.on('console', (message) => {
      if (['error', 'warning'].includes(message.type())) this.problems.push(message.text());
    });
    page.on('request', (request) => {
      if (new URL(request.url()).origin !== origin) this.problems.push(`external request: ${request.url()}`);
    });
  }

  /** @param base the URL below which the console is */
  static async open(browser: Browser, base: string, token?: string): Promise<ConsoleTab> {
    const page = await browser.newPage({
      viewport: DESKTOP,
      timezoneId: 'Asia/Kolkata',
      reducedMotion: 'reduce',
    });
    // A browser under the POSIX locale may report this language, which Intl rejects.
    await page.addInitScript("Object.defineProperty(navigator, 'language', { value: 'en-US@posix' })");
    page.setDefaultTimeout(WAIT_MS);
    const tab = new ConsoleTab(page, new URL(base).origin);
    await page.exposeFunction('reportToast', (text: string) => void tab.toasts.push(text));
    await page.addInitScript(REPORT_TOASTS);
    await page.goto(`${base}/console`);
    if (token !== undefined) {
      await tab.signIn(token);
      await tab.heading('Overview').waitFor();
      tab.takeProblems(/status of 401/);
    }
    return tab;
  }

  async signIn(token: string): Promise<void> {
    await this.page.getByLabel('Token').fill(token);
    await this.page.keyboard.press('Enter');
  }

  /** Follows an address within the page, which keeps the token. */
  async go(hash: string): Promise<void> {
    // Passing another screen resets the one under test.
    for (const step of ['#/nowhere', hash]) {
      await this.page.evaluate(`location.hash = ${JSON.stringify(step)}; new Promise((done) => setTimeout(done))`);
      if (step !== hash) await this.heading('Page not found').waitFor();
    }
  }

  heading(name: string): Locator {
    return this.page.getByRole('heading', { name, exact: true });
  }

  button(name: string, within: Locator | Page = this.page): Locator {
    return within.getByRole('button', { name, exact: true });
  }

  row(text: string): Locator {
    return this.page.getByRole('row').filter({ hasText: text });
  }

  get dialog(): Locator {
    return this.page.getByRole('dialog').last();
  }

  /** Presses a dialog's button and waits until the broker has accepted the action. */
  async confirm(name: string): Promise<void> {
    const button = this.button(name, this.page.locator('dialog.form'));
    await button.click();
    await button.waitFor({ state: 'detached' });
  }

  async sees(text: string | RegExp, within: Locator | Page = this.page): Promise<void> {
    await within.getByText(text).filter({ visible: true }).first().waitFor();
  }

  /** Waits until the tab has shown a toast with this text. */
  async sawToast(text: string): Promise<void> {
    await until(() => this.toasts.some((toast) => toast.includes(text)), WAIT_MS);
  }

  /** The problems since the last call. Chromium logs every failed request, so a test names those that it expects. */
  takeProblems(expected?: RegExp): string[] {
    return this.problems.splice(0).filter((problem) => expected?.test(problem) !== true);
  }

  /** Checks accessibility in both themes, and that the screen fits a phone. */
  async audit(name: string): Promise<void> {
    const { page } = this;
    await page.locator('[aria-busy=true]').first().waitFor({ state: 'detached' });
    // The CSP refuses a script tag.
    if (await page.evaluate('window.axe === undefined')) await page.evaluate(axe.source);
    await this.useTheme('dark');
    // Only colours differ between the themes.
    const dark = await this.violations({ runOnly: ['color-contrast', 'link-in-text-block'] });
    await this.screenshot(`${name}-dark`);
    await this.useTheme('light');
    const light = await this.violations({});
    await this.screenshot(`${name}-light`);

    await page.setViewportSize(PHONE);
    const tooWide = await page.evaluate(`[...document.querySelectorAll('html, dialog, .dialog-body, .table')]
      .filter((element) => element.scrollWidth > element.clientWidth)
      .map((element) => element.tagName + ' ' + (element.ariaLabel ?? element.className))`);
    await this.screenshot(`${name}-phone`);
    await page.setViewportSize(DESKTOP);
    deepStrictEqual({ light, dark, tooWide }, { light: [], dark: [], tooWide: [] });
  }

  private async useTheme(theme: 'light' | 'dark'): Promise<void> {
    await this.page.emulateMedia({ colorScheme: theme });
    await this.page.locator(`html[data-theme=${theme}]`).waitFor();
  }

  private async violations(options: axe.RunOptions): Promise<string[]> {
    const settings = JSON.stringify({ ...options, preload: false, resultTypes: ['violations'] });
    const found: axe.Result[] = await this.page.evaluate(`axe.run(${settings}).then((result) => result.violations)`);
    return found.flatMap(({ id, nodes }) => nodes.map((node) => `${id}: ${node.html} ${node.failureSummary}`));
  }

  private async screenshot(name: string): Promise<void> {
    if (SCREENSHOTS === undefined) return;
    const fullPage = (await this.page.getByRole('dialog').count()) === 0;
    await this.page.screenshot({ path: join(SCREENSHOTS, `${name.replaceAll(/\W+/g, '-')}.png`), fullPage });
  }
}
