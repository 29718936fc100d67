import { execFile } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from '@jest/globals';
import { chromium, type Browser, type Page } from 'playwright-core';
import { brokenLinks } from '../../site/broken-links.mjs';
import { isRedirect, pageOf, ROOT, siteFiles } from '../../site/pages.mjs';
import { findChromium } from '../console/find-chromium.mjs';
import { temporaryDirectories } from '../support/temporary-directory.js';

/** The first build also installs the generator. */
const BUILD_TIMEOUT_MS = 900_000;
const read = (file: string) => readFileSync(join(ROOT, file), 'utf8');

describe('the built site', () => {
  let browser: Browser | undefined;
  let page: Page;
  const problems: string[] = [];

  async function open(path: string): Promise<void> {
    await page.goto(path);
    await page.waitForFunction(() => '__vue_app__' in document.querySelector('#app')!);
  }

  beforeAll(async () => {
    // Under Jest's NODE_ENV, Vite would bundle Vue's development build.
    const env = { ...process.env, NODE_ENV: 'production' };
    await promisify(execFile)('npm', ['run', 'docs:build'], { cwd: ROOT, env });
    const baseURL = 'http://localhost';
    browser = await chromium.launch({ executablePath: findChromium() });
    page = await browser.newPage({ baseURL, viewport: { width: 1440, height: 900 } });
    page.setDefaultTimeout(60_000);
    await page.route('**', (route) => {
      const url = new URL(route.request().url());
      const path = join(ROOT, 'site/dist', url.pathname.replace(/\/$/, '/index.html'));
      if (url.origin === baseURL && existsSync(path)) return route.fulfill({ path });
      problems.push(`requested ${url}`);
      return route.abort();
    });
    page.on('pageerror', (error) => problems.push(error.message));
  }, BUILD_TIMEOUT_MS);

  afterAll(async () => {
    await browser?.close();
  });

  it("has a home page with the README's examples, which leads to the tutorial", async () => {
    await open('/');
    const examples = await page.locator('.VPHome pre').allInnerTexts();
    expect(examples.map((code) => read('README.md').includes(code))).toEqual([true, true]);
    await page.getByRole('link', { name: 'Try it in ten minutes' }).click();
    await page.waitForURL('/docs/start/tutorial.html');
  });

  it('has every page of the manual in its sidebar, except the redirects', async () => {
    await open('/docs/');
    const links = await page.locator('.VPSidebar a').evaluateAll((all) => all.map((a) => a.getAttribute('href')));
    const pages: string[] = siteFiles().filter((file: string) => /^docs\/(?!README).*\.md$/.test(file));
    const addressOf = (file: string) => `/${pageOf(file)}`.replace(/md$/, 'html');
    expect(pages.length).toBeGreaterThan(50);
    expect(pages.filter((file) => !links.includes(addressOf(file)))).toEqual(pages.filter(isRedirect));
  });

  it('has an API page for every subpath with types', async () => {
    const { exports } = JSON.parse(read('package.json'));
    const subpaths = Object.keys(exports).filter((subpath) => exports[subpath].types !== undefined);
    await open('/api/');
    const titles = await page.locator('.VPSidebar a', { hasText: 'mmmq' }).allInnerTexts();
    expect(titles.toSorted()).toEqual(subpaths.map((subpath) => `mmmq${subpath.slice(1)}`).toSorted());
    await page.locator('.VPSidebar').getByText('mmmq/producer').click();
    await page
      .getByRole('row', { name: /^lingerMs/ })
      .first()
      .waitFor();
  });

  it('has the help of nested commands', async () => {
    await open('/api/commands.html');
    expect(await page.locator('#mmmq-dispatchers-add + div').innerText()).toContain('--max-resends <count>');
    expect(await page.locator('#mmmq-outbox-cdc-cutover + div').innerText()).toContain('--dry-run');
  });

  it('draws every diagram', async () => {
    const pages = siteFiles().filter((file: string) => file.endsWith('.md') && read(file).includes('```mermaid'));
    expect(pages).not.toHaveLength(0);
    for (const file of pages) {
      await open(`/${pageOf(file).replace(/md$/, 'html')}`);
      const count = read(file).split('```mermaid').length - 1;
      await page
        .locator('.diagram > svg, .diagram[role=alert]')
        .nth(count - 1)
        .waitFor();
      expect({ file, errors: await page.locator('.diagram[role=alert]').allInnerTexts() }).toEqual({
        file,
        errors: [],
      });
    }
  });

  it('finds a page by a word in it', async () => {
    await open('/');
    await page.getByRole('button', { name: 'Search' }).click();
    await page.getByRole('searchbox').fill('lingerMs');
    await page.locator('.VPLocalSearchBox a[href^="/api/mmmq.producer"]').first().click();
    await page.getByRole('heading', { level: 1, name: 'mmmq/producer' }).waitFor();
  });

  it('requests only its own files, and throws no error', () => {
    expect(problems).toEqual([]);
  });
});

describe("the build's link check", () => {
  const newDirectory = temporaryDirectories();

  it('reports missing files and anchors', async () => {
    const directory = await newDirectory();
    const links = ['a/', 'a/index.html#é', 'https://example.com/b', 'a/#gone', 'b.html', '#é'];
    await mkdir(join(directory, 'a'));
    await writeFile(join(directory, 'a/index.html'), '<h1 id="é"></h1>');
    await writeFile(join(directory, 'index.html'), links.map((link) => `<a href="${link}"></a>`).join(''));
    expect(brokenLinks(directory)).toEqual(['/index.html: a/#gone', '/index.html: b.html', '/index.html: #é']);
  });
});
