import { hasCode } from 'decoraft/internal/base';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { call, check, type Feature, follow } from '../feature.js';
import { Profile } from '../links/generated/operations.js';
import { requestAtLeaders } from '../links/leaders.js';
import { createRepairStep } from '../links/linked-repairs.js';
import { type Directory, PROFILES, TAGS } from '../links/profile.machine.js';
import { createErasure } from './erasures.js';

/** Fewer than the profiles, so that many edits collide. */
const NAMES = ['', 'ada', 'bob', 'cy', 'dan', 'eve'];

/**
 * Profiles compete for unique names, swap them in transactions, and are destroyed, erased or repaired. In each result
 * of a join, no name has two holders, and the indexes and their counts match the entities.
 */
export const uniqueKeys: Feature = {
  name: 'unique-keys',
  needs: ['entities'],
  excludes: ['splits'],
  create(run) {
    const { count, fail, has, note, random: draw } = run;
    const repair = createRepairStep(run, 'profiles');
    let audited = '';
    let lastCall = 0;
    return {
      machines: { profiles: () => entities(Profile) },
      use({ client, random }) {
        const live = call(client, 'profiles', choose(random, PROFILES)).watch<Directory>('directory');
        follow(live, fail, ({ value }) => {
          try {
            if (value) checkDirectory(value);
          } catch (thrown) {
            fail(thrown);
          }
        });
        async function act(action: string): Promise<void> {
          const key = choose(random, PROFILES);
          const other = choose(random, PROFILES.toSpliced(PROFILES.indexOf(key), 1));
          const profile = call(client, 'profiles', key);
          if (action === 'read') return checkDirectory(await profile.read<Directory>('directory'));
          if (action === 'leave') return profile.run('leave');
          if (action === 'swap') return profile.run('swap', other);
          const tags = TAGS.filter(() => random() < 0.5);
          if (action === 'edit') return profile.run('edit', choose(random, NAMES), tags);
          await profile.run('share', other, 'zoe');
          check(false, 'names-are-unique', `${key} and ${other} have taken one name in a transaction`);
        }
        return {
          async round() {
            const action = choose(random, ['edit', 'edit', 'edit', 'swap', 'swap', 'share', 'leave', 'read']);
            try {
              await act(action);
              count(action, String(++lastCall));
              note();
            } catch (thrown) {
              const isTaken = ['edit', 'share'].includes(action) && hasCode(thrown, 'AlreadyExists');
              const isFault = action === 'swap' && has('containment') && hasCode(thrown, 'ResourceExhausted');
              if (!isTaken && !isFault) throw thrown;
              count(isTaken ? 'taken' : 'fault', String(++lastCall));
            }
          },
          verify() {
            const shown = JSON.stringify(live.current);
            check(shown === audited, 'live-queries-converge', `a live join has ${shown}, not ${audited}`);
          },
        };
      },
      operate(stage) {
        if (has('erasures') && draw() < 0.1) erase(stage, choose(draw, PROFILES));
        if (!has('repairs') || draw() < 0.5) return;
        const swap = { method: 'swap', args: [choose(draw, PROFILES)] };
        // Another repair may give this name away before this one arrives.
        const edit = { method: 'edit', args: ['max', TAGS] };
        repair(stage, { key: choose(draw, PROFILES), ...(draw() < 0.3 ? swap : edit) });
      },
      async audit(client) {
        const directory = await call(client, 'profiles', PROFILES[0]).read<Directory>('directory');
        checkDirectory(directory);
        audited = JSON.stringify(directory);
      },
    };
  },
};

function erase(stage: Stage, key: string): void {
  requestAtLeaders(stage, 'profiles', 'erase', (_, { proposer }) =>
    proposer.proposeOwn(createErasure('profiles', key)),
  );
}

function checkDirectory(directory: Directory): void {
  const { counts, listedNames, listedTags, names, tags } = directory;
  const finding = `a join shows ${JSON.stringify(directory)}`;
  const distinct = new Set(names.map((entry) => entry.split('=')[0]));
  check(distinct.size === names.length, 'names-are-unique', finding);
  const stored = [...names, ...tags].toSorted().join();
  check(stored === [...listedNames, ...listedTags].toSorted().join(), 'indexes-match-entities', finding);
  const listed = [...TAGS, ''].map((tag) => listedTags.filter((entry) => entry.startsWith(tag)).length);
  check(counts.join() === listed.join(), 'counts-match-entries', finding);
}
