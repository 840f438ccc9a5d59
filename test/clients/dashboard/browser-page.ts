/** The browser page of one test file. `ROBUST_PICTURES=docs/dashboard` takes the screenshots for the manual. */
import { join } from 'node:path';
import { afterAll, afterEach, expect } from 'vitest';
import { startChromium } from './chromium.ts';

export const MARKUP = '<img src=x onerror=alert(1)></td><script>alert(2)</script>';
export const POLL_OPTIONS = { timeout: 30_000, interval: 100 };

/** Each test then fails on an error in the browser, a request to another host, or text that became markup. */
export async function startPage(url: string) {
  const browser = await startChromium();
  const page = await browser.newPage({ viewport: { width: 1200, height: 760 } });
  const browserErrors = [];
  const networkChanges = [];
  page.on('pageerror', (error) => browserErrors.push(error.stack));
  page.on(
    'console',
    (line) => line.type() === 'error' && !/Failed to load/.test(line.text()) && browserErrors.push(line.text()),
  );
  page.on('request', (one) => one.url().startsWith('http://127.0.0.1:') || browserErrors.push(one.url()));
  // Chromium drops its requests when the machine gets a network interface, as for a container, and the page stays empty
  page.on('requestfailed', (one) => /NETWORK_CHANGED/.test(one.failure().errorText) && networkChanges.push(one.url()));
  afterEach(async ({ task }) => {
    const dropped = networkChanges.splice(0);
    if (task.result?.state === 'fail') expect(dropped, 'requests dropped at a network change').toEqual([]);
    expect(browserErrors.splice(0)).toEqual([]);
    expect(await page.locator('body :is(img, script)').count()).toBe(0);
  });
  afterAll(() => browser.close());

  const field = (label) => page.getByLabel(label, { exact: true });
  const press = (name) => page.getByRole('button', { name, exact: true }).click();
  return {
    browser,
    page,
    field,
    press,
    /** Reloads the page, so that nothing from the previous view is mistaken for this one. */
    async open(path) {
      await page.goto('about:blank');
      await page.goto(`${url}#/${path}`);
    },
    expectText: (text, where = page.locator('main')) =>
      expect.poll(() => where.innerText(), POLL_OPTIONS).toMatch(text),
    card: (name) => page.getByRole('region', { name, exact: true }),
    /** Presses the button of a destructive action, and types the name that its dialog asks for. */
    async confirm(action, name, typed = name) {
      await press(`${action} ${name}`);
      await field('Type the name to confirm').fill(typed);
      await page.keyboard.press('Enter');
    },
    async takeScreenshot(name) {
      const folder = process.env.ROBUST_PICTURES;
      if (folder) await page.screenshot({ path: join(folder, `${name}.png`) });
    },
  };
}
