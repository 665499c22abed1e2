/** Generates a machine with one command for each type, and sends values to it in all ways. */
import { Ajv2020 } from 'ajv/dist/2020.js';
import formats from 'ajv-formats';
import { hasCode } from 'decoraft/internal/base';
import { toJson } from 'decoraft/internal/protocol';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { request } from 'node:http';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { expect } from 'vitest';
import { compile } from './judge.js';
import type { MachineProject } from './machine-project.js';
import { DECLARATIONS, NOMINAL } from './random-types.js';

export const REFUSED = Symbol('refused');

export interface Trial {
  /** The position of its type. */
  readonly at: number;
  readonly value: unknown;
}

export interface Outcome extends Trial {
  /** The value that the command has stored, as a snapshot restores it; or `REFUSED`. */
  readonly overSocket: unknown;
  readonly overHttp: unknown;
  readonly fitsOpenApi: boolean;
}

/** Returns the positions of the types with a warning. Fails unless the client has the types of the class. */
export function generateMachine(project: MachineProject, types: readonly string[]): ReadonlySet<number> {
  // In an array, because `never` alone is refused.
  const members = types.map(
    (type, at) => `field${at}: ${type}[] = [];
      @cmd keep${at}(id: string, values: ${type}[]) { this.kept.set(id, values[0]); return values; }`,
  );
  const result = project.generate(`${NOMINAL.real}${DECLARATIONS}
    export class Keeper extends StateMachine {
      kept = new Map<string, unknown>();
      @qry list() { return this.kept; }
      ${members.join('\n')}
    }`);
  const getPosition = ({ subject = '' }: { subject?: string | undefined }) => Number(/\d+/.exec(subject));
  expect(result.problems.map((problem) => `${types[getPosition(problem)]}: ${problem.message}`)).toEqual([]);
  const calls = types.map(
    (_, at) =>
      `async (client: KeeperClient, keeper: Keeper) => keeper.keep${at}('', await client.keep${at}('', keeper.keep${at}('', [])));`,
  );
  const imports = `import { KeeperClient } from './generated/keeper.client.js'; import { Keeper } from './keeper.machine.js';`;
  writeFileSync(join(project.directory, 'calls.ts'), imports + calls.join('\n'));
  expect(compile(project.directory, 'calls.ts', 'generated/operations.ts')).toEqual([]);
  return new Set(result.warnings.map(getPosition));
}

async function post(url: string, body: unknown) {
  const sent = request(url, { method: 'POST', headers: { 'content-type': 'application/json' } }).end(
    toJson(body),
  );
  const [response] = await once(sent, 'response');
  return { status: response.statusCode, text: await readText(response) };
}

export async function sendValues(
  project: MachineProject,
  trials: readonly Trial[],
): Promise<readonly Outcome[]> {
  const ajv = formats.default(new Ajv2020({ strict: false, ownProperties: true }));
  // Its own expression accepts any text with an empty line.
  ajv.addFormat('byte', (text) => Buffer.from(text, 'base64').toString('base64') === text);
  const results = new Map<string, unknown>();
  {
    await using running = await project.start();
    const { api } = running;
    ajv.addSchema((await (await fetch(`${api}/openapi.json`)).json()) as object, 'api');
    const calls = trials.map(({ at, value }, id) =>
      running.client[`keep${at}`](`socket ${id}`, [value]).then(
        ([result]: unknown[]) => results.set(`socket ${id}`, result),
        (error: unknown) => expect(hasCode(error, 'InvalidArgument'), String(error)).toBe(true),
      ),
    );
    await Promise.all(calls);
    for (const [id, { at, value }] of trials.entries()) {
      const { status, text } = await post(`${api}/keeper/keep${at}`, { id: `http ${id}`, values: [value] });
      if (status === 200) results.set(`http ${id}`, JSON.parse(text)[0]);
      else expect(status, text).toBe(400);
    }
    await running.node.raft.takeSnapshot();
  }
  await using restarted = await project.start();
  const kept: Map<string, unknown> = await restarted.client.list();
  expect(kept.size).toBe(results.size);
  for (const [id, value] of kept)
    expect(results.get(id)).toStrictEqual(id.startsWith('http') ? throughJson(value) : value);
  const find = (id: string): unknown => (kept.has(id) ? kept.get(id) : REFUSED);
  return trials.map(({ at, value }, id) => {
    const schema = `api#/paths/~1api~1keeper~1keep${at}/post/requestBody/content/application~1json/schema`;
    const fitsOpenApi = ajv.validate(schema, throughJson({ id: '', values: [value] }));
    return { at, value, overSocket: find(`socket ${id}`), overHttp: find(`http ${id}`), fitsOpenApi };
  });
}

export const throughJson = (value: unknown): unknown => JSON.parse(toJson(value));
