/** The page of the React starter tells its user what has happened. All tests share one build, and one browser. */
import { connect } from 'decoraft/client';
import { stableHash } from 'decoraft/internal/base';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { chromiumFor, findChromium } from './chromium.js';
import { Site } from './starter/site.js';
import { User } from './starter/user.js';

const PASSWORD = 'correct horse battery';
const SAVING = 'Saving… ✎ ×';
const UNAVAILABLE = 'the service is unavailable; try again later Retry Discard';
const LINK_REQUESTED = 'we are sending it a link';

let site: Site;
let user: User;
let accountCount = 0;

describe('the starter in Chromium', () => defineTests({ hasProxy: false }));

describe('the starter through Caddy with TLS, in real time', { tags: 'long' }, () =>
  defineTests({ hasProxy: true }),
);

function defineTests({ hasProxy }: { hasProxy: boolean }): void {
  /** Lets the commands of the page time out. */
  const passTimeout = () => (hasProxy ? Promise.resolve() : user.page.evaluate('skipTime(10_000)'));

  beforeAll(async () => {
    const chromium = findChromium();
    if (!chromium) return;
    site = await Site.create({ hasProxy });
    const opening = User.open(chromium, 'about:blank', hasProxy ? ['--ignore-certificate-errors'] : []);
    await Promise.all([site.start(), opening.then((opened) => (user = opened))]);
  });

  afterAll(() => Promise.all([user?.page.close(), site?.close()]));

  beforeEach(async (context) => {
    chromiumFor(context);
    user.agrees = true;
    await user.visit('about:blank');
    await user.page.send('Network.clearBrowserCookies');
    await user.page.send('Storage.clearDataForOrigin', {
      origin: site.origin,
      storageTypes: 'local_storage',
    });
    user.dialogs.length = 0;
    site.mail.mode = 'up';
  });

  it('a double-click, or a held Enter key, acts once', async () => {
    const { listSaved } = await openTeam('A', 'B', 'C', 'D');
    const cross = await user.click('Remove D');
    await user.seeTasks('C', 'B', 'A');
    await user.clickAt(cross, 2);
    await user.click('open');
    await user.seeTasks('C', 'B', 'A');
    const checkbox = await user.click('C');
    await user.seeTasks('B', 'A');
    await user.clickAt(checkbox, 2);
    const share = await user.click('Make the tasks public');
    await user.see('Make private');
    await user.clickAt(share, 2);

    await user.submit({ title: 'E' });
    await user.press('Enter', { autoRepeat: true });
    await user.seeTasks('E', 'B', 'A');
    expect(await user.readAlerts()).toEqual([]);
    expect(await listSaved()).toEqual(['E', 'C done', 'B', 'A']);
    await user.see('Make private');

    // Two single clicks at one place are two actions.
    await user.clickAt(cross, 1);
    await user.seeTasks('B', 'A');
    await user.clickAt(cross, 1);
    await user.seeTasks('A');
  });

  it('without a server, edits are marked, then stay with a retry, and leaving warns', async () => {
    const { listSaved } = await openTeam('Old', 'Obsolete');
    await site.killServer();
    await user.see('Reconnecting');
    for (const title of ['Milk', 'Eggs', 'Tea']) await user.submit({ title });
    await user.click('Milk');
    await user.click('Remove Obsolete');
    await user.seeRows(
      `Tea ${SAVING}`,
      `Eggs ${SAVING}`,
      `Milk ${SAVING}`,
      'Obsolete Removing… ✎ ×',
      'Old ✎ ×',
    );
    await user.saveScreenshot('pending');
    user.agrees = false;
    await user.page.evaluate('location.reload()');
    await expect.poll(() => user.dialogs).toEqual(['beforeunload']);

    await passTimeout();
    const failed = [
      ...['Tea', 'Eggs', 'Milk'].map((title) => `${title} ✎ × Not saved: ${UNAVAILABLE}`),
      `Obsolete ✎ × Removal not saved: ${UNAVAILABLE}`,
    ];
    await user.seeRows(...failed, 'Old ✎ ×');
    await user.saveScreenshot('failed', { height: 860 });
    await user.saveScreenshot('failed-phone', { width: 390, height: 860, scheme: 'dark' });
    await user.click('done');
    await user.seeRows(...failed);
    await user.click('all');
    await user.click('+ New team');
    await expect.poll(() => user.dialogs).toHaveLength(2);
    await user.click('Log out');
    expect(user.dialogs.slice(1)).toEqual(['beforeunload', 'Some changes are not saved. Log out anyway?']);

    await site.startServer();
    await user.see('Live');
    await user.click('Discard');
    for (const left of [2, 1, 0]) {
      await user.click('Retry');
      await user.waitFor(`document.querySelectorAll('li.failed, li.pending').length === ${left}`);
    }
    await user.seeTasks('Milk', 'Eggs', 'Old');
    expect(await listSaved()).toEqual(['Milk done', 'Eggs', 'Old']);
    await user.reload();
    expect(user.dialogs).toHaveLength(3);
  });

  it('a retry of a command whose reply was lost has no second effect', async () => {
    const { listSaved } = await openTeam('Obsolete');
    site.gate.losesReplies = true;
    await user.click('Remove Obsolete');
    await user.submit({ title: 'Milk' });
    await expect.poll(listSaved).toEqual(['Milk']);
    await site.killServer();
    await passTimeout();
    await user.see('Not confirmed');
    await user.waitFor(`!document.querySelector('li.pending')`);
    await site.startServer();
    await user.see('Live');
    const milk = 'Milk ✎ × Not confirmed Retry Discard';
    await user.seeRows('Obsolete ✎ × Removal not confirmed Retry Discard', milk);
    expect(await user.page.evaluate(`document.querySelector('[name=title]').value`)).toBe('');
    await user.saveScreenshot('not-confirmed');
    await user.click('Retry');
    await user.seeRows(milk);
    await user.click('Retry');
    await user.seeTasks('Milk');
    expect([await listSaved(), await user.readAlerts()]).toEqual([['Milk'], []]);
  });

  it('a user who stays on the page keeps her unsaved row until she has logged in again', async () => {
    const { listSaved, owner } = await openTeam('Old');
    user.agrees = false;
    site.gate.losesReplies = true;
    await user.submit({ title: 'Milk' });
    await expect.poll(listSaved).toEqual(['Milk', 'Old']);
    await owner.post('sign-out', {});
    site.gate.cut();
    await expect.poll(() => user.dialogs).toEqual(['beforeunload']);
    await user.see('you are not signed in');
    await user.seeRows();
    const login = await post('sign-in/email', { email: owner.email, password: PASSWORD });
    await logIn({ ...owner, cookie: readCookie(login) });
    await user.click('Retry');
    await user.seeTasks('Milk', 'Old');
  });

  it('a message belongs to the last action, anywhere on the page', async () => {
    const { owner } = await openTeam('Milk');
    await user.submit({ title: 'x'.repeat(201) });
    await expect.poll(() => user.readAlerts()).toEqual(['A title may have 200 characters.']);
    await user.waitFor(`document.querySelector('[name=title]').value.length === 201`);
    await user.saveScreenshot('refused');
    await user.click('Milk');
    expect(await user.readAlerts()).toEqual([]);

    await user.submit({ title: ' ' });
    await user.see('Enter a title first.');
    await user.submit({ email: owner.email });
    await expect.poll(() => user.readAlerts()).toEqual(['User is already a member of this organization']);
    await user.click('Remove Milk');
    await user.seeTasks();
    expect(await user.readAlerts()).toEqual([]);
  });

  it('a title can be edited', async () => {
    const { listSaved } = await openTeam('Mlik', 'Eggs');
    await user.click('Edit Mlik');
    await user.type({ newTitle: 'Never mind' });
    await user.press('Escape');
    await user.click('Edit Mlik');
    await user.submit({ newTitle: 'x'.repeat(201) });
    await user.see('A title may have 200 characters.');
    await user.waitFor(`document.querySelector('[name=newTitle]').value.length === 201`);
    await user.type({ newTitle: 'Milk' });
    await user.saveScreenshot('edit');
    await user.click('Save');
    await user.seeTasks('Eggs', 'Milk');
    expect([await listSaved(), await user.readAlerts()]).toEqual([['Eggs', 'Milk'], []]);
  });

  it("an editor overwrites a teammate's title only after it has shown the conflict", async () => {
    const { callTask, listSaved } = await openTeam('Milk');
    await user.click('Edit Milk');
    await callTask('Milk', 'rename', 'Oat milk', 'Milk');
    await user.press('Enter');
    await user.seeTasks('Oat milk');
    expect([await listSaved(), await user.readAlerts()]).toEqual([['Oat milk'], []]);

    await user.click('Edit Oat milk');
    await user.type({ newTitle: 'Soy milk' });
    await callTask('Oat milk', 'rename', 'Rice milk', 'Oat milk');
    await user.press('Enter');
    await user.see('The task is now called “Rice milk”.');
    await user.seeValue('newTitle', 'Soy milk');
    await user.saveScreenshot('conflict');
    expect(await listSaved()).toEqual(['Rice milk']);
    await user.click('Save');
    await user.seeTasks('Soy milk');
    expect(await listSaved()).toEqual(['Soy milk']);
  });

  it('a draft stays when its task leaves the list, and leaving the page warns', async () => {
    const { callTask, listSaved } = await openTeam('Milk', 'Eggs');
    await user.click('Edit Milk');
    await user.type({ newTitle: 'Oat' });
    await user.click('done');
    await user.seeRows('Save Cancel');
    await user.click('open');
    await user.seeRows('Eggs ✎ ×', 'Save Cancel');
    await user.type({ newTitle: 'Oat milk' });
    await callTask('Milk', 'setDone', true);
    await callTask('Eggs', 'remove');
    await user.seeRows('Save Cancel');
    await user.typeOn('!');
    await user.press('Enter');
    await expect.poll(listSaved).toEqual(['Oat milk! done']);

    await user.click('all');
    await user.click('Edit Oat milk!');
    await user.type({ newTitle: 'Tea' });
    await callTask('Oat milk!', 'remove');
    await user.press('Enter');
    await expect.poll(() => user.readAlerts()).toHaveLength(1);
    await user.seeValue('newTitle', 'Tea');
    await user.saveScreenshot('draft-of-removed-task');
    user.agrees = false;
    await user.click('+ New team');
    await expect.poll(() => user.dialogs).toEqual(['beforeunload']);
    await user.click('Cancel');
    await user.see('No tasks here.');
  });

  it('late refusals show in their rows, lose no text, and leave the focus alone', async () => {
    const { callTask, listSaved } = await openTeam('A', 'B');
    for (const title of ['A', 'B']) {
      await user.click(`Edit ${title}`);
      await user.typeOn('1');
      await callTask(title, 'rename', `${title}2`, title);
    }
    site.signalServer('SIGSTOP');
    onTestFinished(() => site.signalServer('SIGCONT'));
    await user.press('Enter');
    await user.click('Save');
    await user.click('Edit A1');
    await user.typeOn('3');
    await user.submit({ title: 'x'.repeat(201) });
    await user.typeOn('buy');
    site.signalServer('SIGCONT');
    await expect
      .poll(() => user.readAlerts())
      .toEqual(['200 characters', '“B2”', '“A2”'].map((text) => expect.stringContaining(text)));
    await user.see(`Not added: ${'x'.repeat(201)}`);
    await user.typeOn(' milk');
    await user.click('Add');
    await user.seeFocus('title');
    await user.see('buy milk');
    await user.waitFor(`document.querySelectorAll('[name=newTitle]')[1].focus(), true`);
    await user.press('Enter');
    await expect.poll(listSaved).toEqual(['buy milk', 'B2', 'A13']);
  });

  it('an error ends with its form or its editor', async () => {
    await user.visit(site.origin);
    await user.submit({ name: 'Ada', email: (await signUp('Ada')).email, password: PASSWORD });
    await user.see('User already exists');
    await user.click('I have an account');
    expect(await user.readAlerts()).toEqual([]);
    await user.seeValue('password', PASSWORD);

    await openTeam('Milk');
    await user.click('Edit Milk');
    await user.submit({ newTitle: ' ' });
    await user.see('Enter a title first.');
    await user.seeFocus('newTitle');
    await user.press('Escape');
    await user.seeTasks('Milk');
    expect(await user.readAlerts()).toEqual([]);
  });

  it('after a double-click on the button of a row, text goes into the editor', async () => {
    await openTeam('A', 'B', 'C');
    await user.clickAt(await user.click('Edit A'), 2);
    // Inserted text reaches the last input even while a button has the focus, so the focus needs its own check.
    await user.seeFocus('newTitle');
    await user.typeOn('1');
    await user.seeValue('newTitle', 'A1');
    const cross = await user.click('Remove C');
    await user.seeRows('B ✎ ×', 'Save Cancel');
    await user.clickAt(cross, 2);
    await user.seeFocus('newTitle');
    // This second click meets the row while it is still being removed.
    await user.clickAt(await user.click('Remove B'), 2);
    await user.seeFocus('newTitle');
    await user.typeOn('2');
    await user.press('Enter');
    await user.seeTasks('A12');
  });

  it('the focus stays after a wrong password, an invitation and an edit', async () => {
    await user.visit(site.origin);
    await user.click('I have an account');
    await user.submit({ email: (await signUp('Ada')).email, password: 'a wrong password' });
    await user.see('Invalid email or password');
    await user.seeFocus('password');

    await openTeam('Milk');
    await user.submit({ email: 'grace@example.org' });
    await user.see('Send this link only to grace@example.org');
    await user.seeValue('email', '');
    await user.seeFocus('email');
    await user.click('Edit Milk');
    await user.submit({ newTitle: 'Tea' });
    await user.seeTasks('Tea');
    await user.seeFocus('Edit Tea');
  });

  it('a pending form is not sent again, and keeps what the user types meanwhile', async () => {
    await openTeam();
    const requests: { requestId: string }[] = [];
    user.page.events.on('Fetch.requestPaused', (request) => requests.push(request));
    await user.page.send('Fetch.enable', { patterns: [{ urlPattern: '*invite-member' }] });
    await user.submit({ email: 'grace@example.org' });
    await expect.poll(() => requests).toHaveLength(1);
    await user.typeOn('linus');
    await user.press('Enter');
    await user.page.send('Fetch.continueRequest', { requestId: requests[0]!.requestId });
    await user.see('Send this link only to grace@example.org');
    await user.page.send('Fetch.disable');
    await user.seeValue('email', 'linus');
    expect(requests).toHaveLength(1);
  });

  it('a task that is added under "Done" is visible', async () => {
    await openTeam('Milk');
    await user.click('done');
    await user.submit({ title: 'Tea' });
    await user.seeTasks('Tea', 'Milk');
  });

  it('a logout leads to the login form', async () => {
    await openTeam();
    await user.click('Log out');
    await user.see('Welcome back');
  });

  it('an invitation survives the reset of a password, also in another browser', async () => {
    const [ada, grace] = [await signUp('Ada'), await signUp('Grace')];
    await user.visit(`${site.origin}/?invitation=${await invite(ada, await createTeam(ada), grace)}`);
    await user.click('I have an account');
    await user.click('I forgot my password');
    await user.see('Reset your password');
    await user.submit({ email: grace.email });
    await expect.poll(() => site.mail.listLinks(grace.email)).toHaveLength(1);
    await user.page.evaluate('localStorage.clear()');
    await user.visit(site.mail.listLinks(grace.email)[0]!);
    await user.submit({ password: 'another password' });
    await user.click('Log in');
    await user.see('Welcome back');
    await user.submit({ password: 'another password' });
    await user.see('Join the team');

    await post('request-password-reset', { email: ada.email, redirectTo: '/?call=555-0100' });
    await expect.poll(() => site.mail.listLinks(ada.email)).toEqual([expect.stringContaining('/reset#')]);
  });

  it('refuses an invisible name for a user and for a team', async () => {
    await user.visit(site.origin);
    await user.submit({ name: '\u200b ', email: 'blank@example.org', password: PASSWORD });
    await user.see('Enter a name first.');
    await user.signUp('Ada', 'blank@example.org', PASSWORD);
    await user.submit({ name: '   ' });
    await user.see('Enter a name first.');
  });

  it('the editor fills its row on a screen of 320 px', async () => {
    await openTeam('Milk');
    await user.click('Edit Milk');
    await user.saveScreenshot('edit-phone', { width: 320, height: 640 });
    const metrics = { width: 320, height: 640, deviceScaleFactor: 1, mobile: true };
    await user.page.send('Emulation.setDeviceMetricsOverride', metrics);
    const readWidth = (selector: string) =>
      user.page.evaluate(`document.querySelector('${selector}').scrollWidth`);
    const [editorWidth, pageWidth] = [await readWidth('[name=newTitle]'), await readWidth('html')];
    await user.page.send('Emulation.clearDeviceMetricsOverride');
    expect(editorWidth).toBeGreaterThan(200);
    expect(pageWidth).toBe(320);
  });

  it.each([
    { second: 'Launch', expected: ['Launch'] },
    { second: 'Landing', expected: ['Launch', 'Landing'] },
  ])('after a lost reply for the team Launch, "Create" opens $second', async ({ expected, second }) => {
    await logIn(await signUp('Ada'));
    await user.visit(`${site.origin}/?new`);
    await user.type({ name: 'Launch' });
    await user.replaceNextResponse('organization/create', 502, 'Bad Gateway');
    await user.press('Enter');
    await user.see('The server has not confirmed the request.');
    await user.createTeam(second);
    await user.waitFor(`document.querySelector('section h1').innerText === '${second}'`);
    const names = `[...document.querySelectorAll('nav a[href*=team]')].map((link) => link.innerText)`;
    expect(await user.page.evaluate(names)).toEqual(expected);
  });

  it('the removal and the promotion of a member need a confirmation with her address', async () => {
    const { owner, teamId } = await openTeam();
    const grace = await signUp('Grace');
    await grace.post('organization/accept-invitation', { invitationId: await invite(owner, teamId, grace) });
    user.agrees = false;
    await user.click('Remove Grace');
    await user.click('Make Grace an owner');
    await expect
      .poll(() => user.dialogs)
      .toEqual([
        `Remove Grace (${grace.email}) from this team?`,
        `Make Grace (${grace.email}) an owner of this team?`,
      ]);
    const members = (await queryAs(grace, 'members', teamId)) as { id: string }[];
    expect(members).toMatchObject([{ name: 'Ada' }, { name: 'Grace', isOwner: false }]);
    await expect(queryAs(grace, 'memberEmail', teamId, members[0]!.id)).rejects.toThrow('PermissionDenied');
    const otherId = await createTeam(grace);
    await expect(queryAs(grace, 'memberEmail', otherId, members[0]!.id)).rejects.toThrow('left the team');

    // The message outlasts the row of the member.
    const message = 'The change is saved, but not confirmed yet. It takes effect within ten seconds.';
    await user.replaceNextResponse('remove-member', 503, JSON.stringify({ message }));
    user.agrees = true;
    await user.click('Remove Grace');
    await user.waitFor(`!document.body.innerText.includes('Grace')`);
    await user.see(message);
    await user.saveScreenshot('member-removed');
  });

  it('an invitation names its team and its address, and survives a logout', async () => {
    const [ada, eve] = [await signUp('Ada'), await signUp('Eve')];
    const teamId = await createTeam(ada);
    const grace = { email: 'grace.hopper@example.org' };
    const withdrawnUrl = `${site.origin}/?invitation=${await invite(ada, teamId, grace)}`;
    const url = `${site.origin}/?invitation=${await invite(ada, teamId, grace)}`;
    await user.visit(withdrawnUrl);
    await user.see('This invitation has ended');
    await user.saveScreenshot('invitation-ended');

    await logIn(eve);
    await user.visit(url);
    await user.see(`This invitation to the team Launch is for ${grace.email}.`);
    await user.see(`You are logged in as ${eve.email}.`);
    await user.saveScreenshot('invitation-wrong-account');
    await user.click('Log out');
    await user.see(`You are invited to the team Launch, as ${grace.email}.`);
    await user.saveScreenshot('invitation-logged-out', { height: 720 });
    await user.click('I need an account');
    await user.submit({ name: 'Grace', password: PASSWORD });
    await user.see('Join the team');
    await user.saveScreenshot('invitation');
    await user.click('Join the team');
    await user.see('Members');
    expect(await user.page.evaluate('location.search')).toBe(`?team=${teamId}`);
    for (const ended of [url, `${site.origin}/?invitation=unknown`]) {
      await user.visit(ended);
      await user.see('This invitation has ended');
    }
  });

  it('after three mails have failed, the next one is sent', async () => {
    const { email } = await signUp('Ada');
    await user.visit(`${site.origin}/reset`);
    await site.mail.gate.close();
    // An unknown address has the same response.
    for (const address of [email, email, email, 'unknown@example.org']) {
      await user.submit({ email: address });
      await user.see('We cannot send mail now.');
    }
    await user.saveScreenshot('mail-down');
    await site.mail.gate.open();
    site.mail.mode = 'wrong password';
    await user.submit({ email });
    await user.see('We cannot send mail now.');
    site.mail.mode = 'up';
    await user.submit({ email });
    await user.see(LINK_REQUESTED);
    await user.saveScreenshot('link-requested');
    await expect.poll(() => site.mail.listLinks(email)).toHaveLength(1);
    expect(site.output).not.toContain(site.mail.listLinks(email)[0]!.split('#')[1]);
  });

  it.each([
    { mode: 'refusing', failures: 3, expected: 3 },
    { mode: 'silent', failures: 3, expected: 6 },
    { mode: 'silent', failures: 10, expected: 10 },
  ] as const)(
    'after $failures mails to a $mode server, a flood delivers $expected in all',
    async ({ expected, failures, mode }) => {
      const [ada, grace] = [await signUp('Ada'), await signUp('Grace')];
      // Each request comes from another address, so only the limit of the mailbox applies.
      const requestLink = ({ email }: Account) => post('request-password-reset', { email });
      const countFailures = () => site.output.match(/^Error: /gm)?.length ?? 0;
      site.mail.mode = mode;
      for (let count = 0; count < failures; count++) {
        const before = countFailures();
        await requestLink(ada);
        await expect.poll(countFailures, { interval: 10 }).toBe(before + 1);
      }
      site.mail.mode = 'up';
      for (const account of [ada, ada, ada, ada, grace]) await requestLink(account);
      await expect.poll(() => site.mail.listLinks(grace.email)).toHaveLength(1);
      expect(site.mail.listLinks(ada.email)).toHaveLength(expected);
    },
  );

  it('a reset ends with a confirmation, and a used link leads to a new one', async () => {
    const { email } = await signUp('Ada');
    const waitForLink = async (count: number) => {
      await expect.poll(() => site.mail.listLinks(email)).toHaveLength(count);
      return site.mail.listLinks(email).at(-1)!;
    };
    await post('request-password-reset', { email });
    await user.visit(await waitForLink(1));
    await user.submit({ password: 'another password' });
    await user.see('Your password has changed');
    await user.saveScreenshot('reset-done');
    await user.reload();
    await user.see('This link was used or has expired.');
    await user.saveScreenshot('reset-used');
    await user.submit({ email });
    await user.see(LINK_REQUESTED);

    // Another tab uses the link while this one shows its form.
    const link = await waitForLink(2);
    await user.visit(link);
    await user.type({ password: 'too late for this' });
    await post('reset-password', { token: link.split('#')[1], newPassword: 'a third password' });
    await user.press('Enter');
    await user.see('This link was used or has expired.');
    await user.click('Back');
    await user.see('Welcome back');
    await user.submit({ email, password: 'a third password' });
    await user.see('Create a team');
  });

  it('a link that has expired says so', async () => {
    const ada = await signUp('Ada');
    const invitationId = await invite(ada, await createTeam(ada), { email: 'late@example.org' });
    await post('request-password-reset', { email: ada.email });
    await expect.poll(() => site.mail.listLinks(ada.email)).toHaveLength(1);
    await site.expireLinks();
    await user.visit(`${site.origin}/?invitation=${invitationId}`);
    await user.see('This invitation has ended');
    await user.visit(site.mail.listLinks(ada.email)[0]!);
    await user.see('This link was used or has expired.');
  });
}

interface Account {
  readonly email: string;
  readonly cookie: string;
  post(route: string, body: object): Promise<Response>;
}

let requestCount = 0;

/** Calls a route of Better Auth past the gate. Acts as a proxy, so that each request has an address of its own. */
async function post(route: string, body: object, cookie = ''): Promise<Response> {
  const address = `192.0.2.${(++requestCount % 250) + 1}`;
  const headers = {
    'content-type': 'application/json',
    'x-forwarded-for': address,
    origin: site.origin,
    cookie,
  };
  const request = { method: 'POST', headers, body: JSON.stringify(body) };
  const response = await fetch(`${site.directUrl}/api/auth/${route}`, request);
  expect(response.status, route).toBe(200);
  return response;
}

async function signUp(name: string): Promise<Account> {
  const email = `${name.toLowerCase()}${++accountCount}@example.org`;
  const response = await post('sign-up/email', { name, email, password: PASSWORD });
  const cookie = readCookie(response);
  return { email, cookie, post: (route, body) => post(route, body, cookie) };
}

function readCookie({ headers }: Response): string {
  return headers.getSetCookie()[0]!.split(';')[0]!;
}

async function logIn({ cookie }: Account): Promise<void> {
  const [name, value] = cookie.split('=');
  await user.page.send('Network.setCookie', { url: site.origin, name, value });
}

async function readId(request: Promise<Response>): Promise<string> {
  return ((await (await request).json()) as { id: string }).id;
}

function createTeam(owner: Account): Promise<string> {
  return readId(owner.post('organization/create', { name: 'Launch', slug: owner.email }));
}

function invite(owner: Account, organizationId: string, { email }: { email: string }): Promise<string> {
  return readId(owner.post('organization/invite-member', { organizationId, email, role: 'member' }));
}

/** Shows the page of a new team with these tasks. `listSaved` reads them from the node, past the page and the gate. */
async function openTeam(...titles: string[]) {
  const owner = await signUp('Ada');
  const teamId = await createTeam(owner);
  await logIn(owner);
  await user.visit(site.origin);
  await user.see('No tasks here.');
  for (const [at, title] of titles.entries()) {
    await user.submit({ title });
    await user.seeTasks(...titles.slice(0, at + 1).toReversed());
  }
  async function listTasks() {
    const page = await queryAs(owner, 'tasks', teamId, 'all', { limit: 50 });
    return (page as { items: { key: string; title: string; isDone: boolean }[] }).items;
  }
  async function listSaved(): Promise<string[]> {
    return (await listTasks()).map(({ isDone, title }) => (isDone ? `${title} done` : title));
  }
  /** Calls a command of the task with that title, as a teammate would. */
  async function callTask(title: string, name: string, ...args: unknown[]): Promise<void> {
    const { key } = (await listTasks()).find((task) => task.title === title)!;
    await using cluster = await connectAs(owner);
    const call = (method: string, ...all: unknown[]) =>
      cluster.command({ machine: 'tasks', name: method, operation: stableHash(method), args: all });
    await call(name, key, ...args);
    if (name !== 'rename') return;
    // An open editor hides the new title. A later task shows that the page has received it.
    await call('create', `${teamId}/marker`, 'Marker');
    await user.see('Marker');
    await call('remove', `${teamId}/marker`);
    await user.waitFor(`!document.body.innerText.includes('Marker')`);
  }
  return { owner, teamId, listSaved, callTask };
}

async function connectAs({ cookie }: Account) {
  const response = await fetch(`${site.directUrl}/api/token`, { method: 'POST', headers: { cookie } });
  return connect([`${site.directUrl.replace('http', 'ws')}/db`], { token: await response.text() });
}

/** Calls a query of `Team`. */
async function queryAs(account: Account, name: string, ...args: unknown[]): Promise<unknown> {
  await using cluster = await connectAs(account);
  return await cluster.query({ machine: 'teams', name, operation: stableHash(name), args });
}
