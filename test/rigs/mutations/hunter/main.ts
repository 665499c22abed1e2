import { Swarm } from '../../swarm/swarm.js';

/**
 * Runs in the directory of a mutant: runs seeds until one fails or the time is up, and prints a line of JSON
 * after each.
 *
 * @example tsx hunter/main.ts 'messages kill' 1,2,3 60000
 */
const [focus = '', seeds = '1', limitMs = '60000'] = process.argv.slice(2);
const endMs = performance.now() + Number(limitMs);

for (const seed of seeds.split(',').map(Number)) {
  const { report, violation } = await new Swarm(seed, focus).run();
  process.stdout.write(`${JSON.stringify({ seed, simulatedMs: report.simulatedMs, ...violation })}\n`);
  if (violation || performance.now() > endMs) break;
}
// Exit explicitly, because mutants may leave unfinished work.
process.exit(0);
