import { readdirSync, readFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, test } from 'vitest';
import { type Problem, PROBLEM_CODES, writeFiles } from '../src/index.js';
import { release, run, Workspace } from './workspace.js';

const directory = fileURLToPath(new URL('../../docs/reference/problems/', import.meta.url));
const pages = readdirSync(directory).map((name) => ({
  path: `${directory}${name}`,
  /** Without the generated reports. */
  text: readFileSync(`${directory}${name}`, 'utf8').replaceAll(/^Report:\n\n```text\n[^]*?^```\n\n/gm, ''),
}));

const UPDATE = 'npx vitest run problem-pages --update';

interface Entry {
  readonly code: string;
  readonly hasDescription: boolean;
  /** The class as it was released, and as it was generated last. */
  readonly released: string | undefined;
  readonly generated: string | undefined;
  readonly wrong: Example;
  readonly right: Example;
}

interface Example {
  /** The language of the code block. Blocks in `ts` are passed to the generator. */
  readonly language: string;
  readonly text: string;
}

const ENTRY = /(?:^|\n\n)Wrong:\n\n```(\w+)\n([^]+?)\n```\n\nRight:\n\n```(\w+)\n([^]+?)\n```\n$/;

const entries = pages
  .flatMap(({ text }) => text.split(/^## /m).slice(1))
  .map((text): Entry => {
    const [code = ''] = text.split('\n');
    const body = `${text.slice(code.length).trim()}\n`;
    const [, language = '', wrong = '', otherLanguage = '', right = ''] = ENTRY.exec(body) ?? [];
    const [released, generated] = ['Released', 'Generated'].map(
      (label) => body.split(`${label}:\n\n\`\`\`ts\n`)[1]?.split('```')[0],
    );
    return {
      code,
      hasDescription: !/^(Released|Generated|Wrong):/.test(body),
      released,
      generated,
      wrong: { language, text: wrong },
      right: { language: otherLanguage, text: right },
    };
  });

describe('docs/reference/problems', () => {
  test('has exactly one entry for each code', () => {
    expect(entries.map(({ code }) => code).toSorted()).toEqual([...PROBLEM_CODES].toSorted());
  });

  test('has a wrong and a right example in each entry, and a description unless it has a report', () => {
    const incomplete = entries.filter(
      ({ hasDescription, right, wrong }) =>
        wrong.text === '' || right.text === '' || (wrong.language !== 'ts' && !hasDescription),
    );
    expect(incomplete.map(({ code }) => code)).toEqual([]);
  });

  test('the generator reports the problem in each wrong example, as the pages show', async () => {
    const problems = getProblems(({ wrong }) => wrong);
    const getReports = (code: string) => (problems.get(code) ?? []).filter((each) => each.code === code);
    const tsEntries = entries.filter(({ wrong }) => wrong.language === 'ts');
    expect(tsEntries.length).toBeGreaterThan(50);
    const undetected = tsEntries.filter(({ code }) => getReports(code).length === 0);
    expect(undetected.map(({ code }) => code)).toEqual([]);

    for (const { path, text } of pages) {
      const sections = text.split(/^(?=## )/m).map((section) => {
        const [, code = ''] = /^## (.*)/.exec(section) ?? [];
        return section.replace(/^(?=Right:$)/m, () => formatReports(getReports(code)));
      });
      await expect(sections.join('')).toMatchFileSnapshot(path, `to update the reports, run: ${UPDATE}`);
    }
  });

  test('a command for timers that users could call stops the generator', () => {
    const { wrong } = entries.find(({ code }) => code === 'deferred-command-public')!;
    const workspace = createWorkspace();
    workspace.write('input.machine.ts', `${IMPORTS}\n${wrong.text}\n`);
    expect(run(workspace).problems).toMatchObject([{ code: 'deferred-command-public' }]);
  });

  test('the generator reports nothing in the right examples', () => {
    expect([...getProblems(({ right }) => right)]).toEqual([]);
  });
});

const IMPORTS = `import { cmd, event, field, index, qry, ref, rpc, RpcService, type SessionId, StateMachine, sub, type TimerId, type Secret, table, type Unchecked } from 'decoraft'; import { signal, type Steps, Workflow, workflow } from 'decoraft/workflows';
`;

const DECORAFT = readFileSync(new URL('fixtures/modules/decoraft.d.ts', import.meta.url), 'utf8');
const SECRET = readFileSync(
  new URL('../../packages/decoraft/dist/toolkit/base/secret.d.ts', import.meta.url),
  'utf8',
);

function createWorkspace(): Workspace {
  return new Workspace({
    'node_modules/decoraft/index.d.ts': `${DECORAFT}export { Secret } from './dist/toolkit/base/secret.js';`,
    'node_modules/decoraft/workflows.d.ts': "export * from './index.js';",
    'node_modules/decoraft/dist/toolkit/base/secret.d.ts': SECRET,
  });
}

/** Returns the block that follows a wrong example, or nothing if the generator has not read the example. */
function formatReports(problems: readonly Problem[]): string {
  if (problems.length === 0) return '';
  const reports = problems.map(({ message, remedy, severity, subject }) => {
    const parts = [severity, subject, message].filter((part) => part !== '');
    // The ID of a draft depends on all other examples.
    return `${parts.join(': ')}\n    ${remedy.replace(/(?<=--from )[\da-f]{12}/, '3f2a9c41d07e')}\n`;
  });
  return `Report:\n\n\`\`\`text\n${reports.join('')}\`\`\`\n\n`;
}

/** Runs all examples at once, each in its own directory. Returns the reported problems by entry. */
function getProblems(getExample: (entry: Entry) => Example): ReadonlyMap<string, readonly Problem[]> {
  const workspace = createWorkspace();
  const generate = (getText: (entry: Entry) => string | undefined) => {
    for (const entry of entries) {
      const text = getText(entry);
      if (text !== undefined) workspace.write(`${entry.code}/input.machine.ts`, `${IMPORTS}\n${text}\n`);
    }
    return run(workspace, { lockPath: workspace.path('decoraft.lock.json') });
  };
  release(generate(({ released }) => released));
  writeFiles(generate(({ generated }) => generated));
  const found = new Map<string, Problem[]>();
  const collect = ({ problems, warnings }: ReturnType<typeof run>): void => {
    for (const problem of [...problems, ...warnings]) {
      const entry = problem.position?.file.split('/')[0] ?? '';
      found.set(entry, [...(found.get(entry) ?? []), problem]);
    }
  };
  collect(generate((entry) => (getExample(entry).language === 'ts' ? getExample(entry).text : undefined)));
  // Classes are compared with their past only once no class has a problem of its own.
  if (found.size > 0) collect(generate(({ code }) => (found.has(code) ? '' : undefined)));
  return found;
}
