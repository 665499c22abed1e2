import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';

function run(code: string) {
  const program = `import { startNode } from 'decoraft/server'; ${code}`;
  const env = { DECORAFT_LISTEN: '127.0.0.1:0' };
  const options = { cwd: import.meta.dirname, encoding: 'utf8', env } as const;
  return spawnSync(process.execPath, ['--input-type=module', '--eval', program], options);
}

const REFUSED = "startNode({ machines: false, dataDir: 'data' })";

it.each([`await ${REFUSED}`, `void ${REFUSED}`])('a refusal prints only its message: %s', (code) => {
  const { status, stderr } = run(code);
  expect(status).toBe(1);
  expect(stderr).toMatch(
    /^decoraft: cannot start: InvalidArgument: [^\n]*the option dataDir is set; remove[^\n]*\n$/,
  );
});

it.each([
  `await ${REFUSED}.catch(({ code }) => console.log(code))`,
  `process.on('uncaughtException', ({ code }) => console.log(code)); await ${REFUSED}`,
])('a program may handle a refusal itself: %s', (code) => {
  expect(run(code)).toMatchObject({ stdout: 'InvalidArgument\n', stderr: '' });
});

it("an error of the user's code keeps its stack", () => {
  const { stderr } = run(
    'await startNode({ machines: false, services: { bug: function create() { null.x; } } })',
  );
  expect(stderr).toMatch(/TypeError[^]*at (\w+\.)?create/);
});
