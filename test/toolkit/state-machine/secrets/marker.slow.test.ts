/** Sends a marker along every route, and searches for it in everything that an operator receives. */
import { type Cluster, connect, type Dialer, Secret, webSocketDialer } from 'decoraft/client';
import { DASHBOARD_SERVICE, DashboardsClient, DATA_BROWSER } from 'decoraft/internal/dashboard';
import { OPERATOR_METADATA, toEditCall } from 'decoraft/internal/protocol';
import { entities, startNode } from 'decoraft/server';
import { readFileSync } from 'node:fs';
import { inspect } from 'node:util';
import { expect, it, onTestFinished, vi } from 'vitest';
import { Workspace } from '../../../../packages/cli/test/command.js';
import { ConsoleServiceClient } from '../../../../packages/decoraft/src/features/console/generated/console-service.client.js';
import { CONSOLE_SERVICE } from '../../../../packages/decoraft/src/features/console/records.js';
import { PATIENT, POLL } from '../../rpc/security/secure-cluster.js';
import { freePeers } from '../../../support/node-process.js';
import { CardSignupClient } from './generated/card-signup.client.js';
import { CardWalletClient } from './generated/card-wallet.client.js';
import { CardSignup, CardWallet, Issuer } from './generated/operations.js';

const MARKER = 'xyzzyplugh';
const CARD = `card ${MARKER}`;
const API_KEY = `key ${MARKER}`;
const ENDINGS = ['return', 'throw', 'crash', 'retry'] as const;
const card = new Secret(CARD);

const createMachines = () => ({ wallets: entities(CardWallet), signups: entities(CardSignup) });

it('the application receives its secrets, and no output for operators contains one', async () => {
  const world = await start();
  await useMachine(world);
  await useHttp(world);
  await useWorkflows(world);
  await useConsole(world);
  await useCommandLine(world);
  await exportForCustomer(world);
  await replayAndRepair(world);
  expectMasked(
    world.log.join('\n'),
    'no such card: [secret]',
    '/issue?key=[secret]',
    'Cannot convert [secret]',
  );
});

async function useMachine({ client }: World): Promise<void> {
  const wallet = getWallet(client);
  const events = wallet.onSaved();
  await events.ready;
  expect((await wallet.save({ label: 'visa', number: card })).reveal()).toBe(CARD);
  for await (const { number } of events) {
    expect(number.reveal()).toBe(CARD);
    break;
  }
  await wallet.spread();
  expectMasked(await wallet.crash().then(String, inspect), 'Cannot convert [secret]');
  expectMasked(await wallet.validate(card).then(String, inspect), '[secret] has a wrong checksum');
  expectMasked(await wallet.validate(CARD as never).then(String, inspect), 'must be a Secret, got a string');
}

async function useHttp({ address }: World): Promise<void> {
  const url = `http://${address}/api`;
  const post = async (method: string, body: object, more = {}): Promise<unknown> => {
    const headers = { 'content-type': 'application/json', ...more };
    const response = await fetch(`${url}/wallets/bob/${method}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(body),
    });
    return response.json();
  };
  expect(await post('save', { card: { label: 'http', number: CARD } }, { 'idempotency-key': '1' })).toBe(
    CARD,
  );
  expect(await post('wasUsed', { number: CARD })).toBe(true);
  expect((await fetch(`${url}/wallets/bob/wasUsed?number=1`)).status).toBe(405);
  expect(await (await fetch(`${url}/openapi.json`)).text()).toMatch(/"format": ?"password"/);
}

async function useWorkflows({ client, decoraft }: World): Promise<void> {
  const signups = CardSignupClient.entities(client, 'signups', PATIENT);
  for (const ending of ENDINGS) {
    await signups.get(ending).start(card, ending);
    await signups.get(ending).confirm(card);
  }
  expect((await signups.get('return').result()).map((each) => each.reveal())).toEqual([CARD, API_KEY, CARD]);
  await expect(signups.get('throw').result()).rejects.toThrow('refused [secret]');
  await expect.poll(() => signups.get('crash').status(), POLL).toMatchObject({ state: 'paused' });
  await expect.poll(() => decoraft('work runs show signups retry --step 0'), POLL).toContain('no such card');
}

/** Makes the calls of the console's page, and searches the bytes that arrive on its socket. */
async function useConsole({ address, client }: World): Promise<void> {
  let received = '';
  const transport: Dialer = {
    dial(to, events, options) {
      const message = (bytes: Uint8Array): void => {
        received += Buffer.from(bytes).toString('latin1');
        events.message(bytes);
      };
      const recording = { message, drained: () => events.drained(), closed: events.closed.bind(events) };
      return webSocketDialer({ shortcut: false }).dial(to, recording, options);
    },
  };
  await using page = await connect([address], { ...CONNECT, transport, metadata: OPERATOR_METADATA });
  const wallet = getWallet(page);
  expect(await wallet.rename('gold')).toBe('[secret]');
  for await (const { number } of wallet.live.read()) {
    expect(number).toBe('[secret]');
    break;
  }
  const { items } = await CardWalletClient.entities(page, 'wallets', PATIENT).byLabel({ limit: 9 });
  expect(items.map(({ value }) => value)).toEqual(['[secret]', '[secret]']);
  await CardSignupClient.entities(page, 'signups', PATIENT).get('return').status();

  const service = new ConsoleServiceClient(page, CONSOLE_SERVICE, PATIENT);
  await service.overview();
  expectMasked(JSON.stringify(await service.commands('main', '', false, true)), '$resume', 'wallets.save');
  expect(await service.commands('main', MARKER, false, true)).toEqual([]);
  expectMasked(JSON.stringify(await service.timers('main')), '[secret]');

  const label = await service.readValue('main', ['wallets', 'ada', 'card', 'label']);
  await page.command(toEditCall(label!, '"edited"'), PATIENT);
  for (const path of [['card'], ['card', 'number'], ['untyped']]) {
    const seen = { path: ['wallets', 'ada', ...path], key: 'ada', json: '"[secret]"' };
    await expect(page.command(toEditCall(seen, seen.json), PATIENT)).rejects.toThrow(
      'a secret cannot be edited',
    );
  }
  expect((await getWallet(client).read()).number.reveal()).toBe(CARD);

  const dashboards = new DashboardsClient(page, DASHBOARD_SERVICE, PATIENT);
  await dashboards.list();
  await followLinks(dashboards, DATA_BROWSER.machine, [['wallets'], ['signups']]);
  await followLinks(dashboards, 'signups', [[], ...ENDINGS.map((id) => ['runs', id])]);
  expectMasked(received, 'no such card: [secret]', 'refused [secret]', 'journal', 'Table of 1');
}

async function followLinks(dashboards: DashboardsClient, machine: string, roots: readonly string[][]) {
  const paths = new Map<string, readonly string[]>(roots.map((path) => [path.join(), path]));
  for (const path of paths.values()) {
    let after: string | undefined;
    do {
      // The run that retries its step changes meanwhile, so a part of its journal may be gone.
      const page = await dashboards.page('main', machine, { path, after }).catch(() => undefined);
      for (const row of page?.table?.rows ?? []) if (row.path) paths.set(row.path.join(), row.path);
      after = page?.table?.next;
    } while (after !== undefined);
  }
}

async function useCommandLine({ client, decoraft }: World): Promise<void> {
  await expect.poll(() => decoraft('work messages --json'), POLL).toContain('declined [secret]');
  for (const line of [
    'get wallets.read ada',
    'get signups.args return',
    ...ENDINGS.map((id) => `work runs show signups ${id}`),
  ])
    expect(await decoraft(line)).toContain('[secret]');
  expect(await decoraft('work runs list signups --state completed --json')).toContain('return');
  expect(await decoraft('work runs upgrade signups --state paused')).not.toContain('cloned');
  expect(await decoraft(`call --internal --json wallets.decline ada ${MARKER}`)).toContain(
    '"quoted":"[secret]"',
  );
  expect(await decoraft('call wallets.validate ada [secret]')).toContain('only the mask');
  await decoraft(`work runs resolve signups retry --step 0 complete {"$secret":"${MARKER}"} --force`);
  const [, key] = await CardSignupClient.entities(client, 'signups', PATIENT).get('retry').result();
  expect(key!.reveal()).toBe(MARKER);
}

async function exportForCustomer({ decoraft, workspace }: World): Promise<void> {
  for (const [number, subject] of ['wallets/ada', 'signups/return'].entries()) {
    await decoraft(`erase ${subject} --export masked-${number}.jsonl`);
    expectMasked(readFileSync(workspace.path(`masked-${number}.jsonl`), 'utf8'), '"[secret]"');
    await decoraft(`erase ${subject} --export ${number}.jsonl --reveal-secrets`);
    const exported = readFileSync(workspace.path(`${number}.jsonl`), 'utf8');
    for (const line of exported.trim().split('\n')) expect(line).toContain(`"${CARD}"`);
    expect(exported).not.toContain('"[secret]"');
  }
}

async function replayAndRepair({ client, decoraft, whileStopped }: World): Promise<void> {
  await getWallet(client).save({ label: 'mistake', number: new Secret(`wrong ${MARKER}`) });
  await whileStopped(async () => {
    const replay = (line: string) => decoraft(`history replay data --app app.mjs ${line}`.trim());
    const lines = (await replay('')).split('\n');
    const findIndex = (text: string) =>
      Number.parseInt(
        lines.find((line) => line.includes(text))!,
        10,
      );
    const stepReplies = lines.filter((line) => line.includes('$resume')).join('\n');
    expect(stepReplies).toContain('[secret]');
    expect(stepReplies).not.toMatch(/Uint8Array|Buffer/);
    expect(await replay('--json')).toContain('$resume');
    for (const text of ['signups.start', '$resume'])
      expect(await replay(`--show ${findIndex(text)}`)).toContain('journal');
    expect(await replay(`--show ${findIndex('rename')}`)).not.toContain('card.number');
    expect(await replay(`--show ${findIndex('mistake')}`)).toContain('card.number: [secret]');
    expect(await replay('--get wallets.read ada')).toContain('[secret]');
    const differences = await replay(`--before ${findIndex('mistake')} --keys wallets/ada --save plan.json`);
    expect(differences).toContain('+ this.card.number: [secret]');
    expect(differences).not.toContain('untyped[0]');
    await decoraft('member inspect data --json');
  });
  await getWallet(client).read();
  expect(await decoraft('history repair plan.json --force')).toContain('Repaired wallets/ada');
  expect((await getWallet(client).read()).number.reveal()).toBe(CARD);
}

const CONNECT = { connectTimeoutMs: 60_000, sessionTimeoutMs: 600_000 };

const getWallet = (cluster: Cluster) => CardWalletClient.entities(cluster, 'wallets', PATIENT).get('ada');

/**
 * Also searches for the forms in which bytes are printed. `expected` shows that the output is the right one.
 */
function expectMasked(output: string, ...expected: readonly string[]): void {
  const bytes = Buffer.from(MARKER);
  const inBase64 = [0, 1, 2].map((at) => bytes.toString('base64', at, at + 6));
  const compact = output.replaceAll(/\s/g, '');
  for (const spelling of [MARKER, bytes.toString('hex'), bytes.join(), ...inBase64])
    expect(compact).not.toContain(spelling);
  for (const text of expected) expect(output).toContain(text);
}

type World = Awaited<ReturnType<typeof start>>;

async function start() {
  const workspace = new Workspace({
    'app.mjs': 'export const machines = globalThis.createMachines();',
  }).install();
  const peers = await freePeers(['a']);
  const address = peers['a']!;
  const log: string[] = [];
  const open = () =>
    startNode({
      id: 'a',
      peers,
      dataDir: workspace.path('data'),
      machines: createMachines(),
      services: { issuer: new Issuer(new Secret(API_KEY)) },
      logger: {
        log: (_level, message, fields) => void log.push(`${message} ${inspect(fields, { depth: 9 })}`),
      },
      http: true,
      handleSignals: false,
      settings: { electionTicks: 3 },
    });
  vi.stubGlobal('createMachines', createMachines);
  vi.stubEnv('DECORAFT_ADDRESSES', address);
  onTestFinished(() => void vi.unstubAllGlobals().unstubAllEnvs());
  let node = await open();
  onTestFinished(() => node.close());
  const client = await connect([address], CONNECT);
  onTestFinished(() => client.close());
  return {
    address,
    client,
    log,
    workspace,
    /** Searches the output of each command. */
    decoraft: async (line: string): Promise<string> => {
      const { errors, output } = await workspace.run(...line.split(' '));
      expectMasked(output + errors);
      return output + errors;
    },
    whileStopped: async (work: () => Promise<void>): Promise<void> => {
      await node.close();
      await work();
      node = await open();
    },
  };
}
