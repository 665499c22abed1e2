/** Runs before each test file. */
import { configureGlobal } from 'fast-check';
import { beforeEach } from 'vitest';
import './equal-bytes.js';
import { SEED, setSampling } from './seeds.js';

// A normal run gives the same result every time. Larger runs search with new seeds.
configureGlobal({ seed: SEED });
if (SEED !== 1) console.log(`DECORAFT_TEST_SEED=${SEED}`);

beforeEach(({ task, onTestFinished }) => {
  if (task.file.projectName === 'long' || !task.tags?.includes('sampled')) return;
  setSampling(true);
  onTestFinished(() => setSampling(false));
});
