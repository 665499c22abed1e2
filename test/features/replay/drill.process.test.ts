import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { expect, it, onTestFinished } from 'vitest';
import { Workspace } from '../../../packages/cli/test/command.js';
import { PAGES } from '../../support/documentation.js';
import { freePeers } from '../../support/node-process.js';

const BLOCK = /<!-- (stop) -->|(?:<!-- (save|start)(?:: (\S+))? -->\n+)?^```(\w+)\n([^]*?)^```/gm;
/** The index that the page's own run had. */
const DOCUMENTED_INDEX = /(?<=^|--show |--before )14\b/gm;

const withoutMoments = (text: string): string => text.replaceAll(/\S+Z {2}session \d+/g, '…');

it(
  'the drill in the documentation finds a bad command, replays it, and restores to just before it',
  { tags: 'long' },
  async () => {
    const { a: address = '' } = await freePeers(['a']);
    const [, drill = ''] = /^## Drill.*\n([^]*?)^## /m.exec(PAGES.get('docs/copies/backups.md')!)!;
    const compilerOptions = {
      target: 'es2022',
      module: 'nodenext',
      strict: true,
      experimentalDecorators: true,
    };
    const workspace = new Workspace({
      'package.json': '{ "type": "module" }',
      'tsconfig.json': JSON.stringify({ compilerOptions }),
    }).install();

    /** Resolves, with a function like Ctrl+C, when the node is ready. */
    async function start(line: string): Promise<() => Promise<unknown>> {
      const command = line.replace('npx tsx', `exec "${process.execPath}" --import tsx`);
      const child = spawn('sh', ['-c', command], { cwd: workspace.root, stdio: 'ignore' });
      onTestFinished(() => void child.kill('SIGKILL'));
      await expect.poll(async () => (await fetch(`http://${address}/readyz`)).status).toBe(200);
      // The first upload starts a snapshot, which must precede the commands that the drill looks for.
      await expect.poll(async () => (await workspace.run('backup', 'list', 'backup')).code).toBe(0);
      return () => (child.kill('SIGINT'), once(child, 'exit'));
    }

    async function run(line: string): Promise<string> {
      const args = line
        .split(' ')
        .slice(2)
        .map((word) => (word === '"$DRAFTS"' ? '' : word));
      // These register tsx in their process.
      const isAlone = ['replay', 'restore'].includes(args[1]!);
      const { code, errors, output } = await (isAlone ? workspace.runAlone(...args) : workspace.run(...args));
      expect(code, `${line}\n${errors}`).toBe(0);
      return output;
    }

    let [output, index, comparisons] = ['', '', 0];
    let stop: (() => Promise<unknown>) | undefined;
    for (const [, isStop, mark, path = '', language, documented = ''] of drill.matchAll(BLOCK)) {
      if (language === 'text') index ||= output.split(' ')[0]!;
      const text = documented.replaceAll('127.0.0.1:2100', address).replaceAll(DOCUMENTED_INDEX, index);
      if (isStop) await stop!();
      else if (mark === 'save') workspace.write(path, text);
      else if (mark === 'start') stop = await start(text);
      else if (language === 'sh') for (const line of text.trim().split('\n')) output = await run(line);
      else {
        expect(withoutMoments(output)).toBe(withoutMoments(text));
        comparisons++;
      }
    }
    expect(comparisons).toBe(3);
  },
);
