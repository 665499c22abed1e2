import type { Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, listReplicas } from '../feature.js';
import { Folder } from '../folders/generated/operations.js';
import { Folder as ReversedFolder } from '../folders/release-2/generated/operations.js';
import { requestAtLeaders } from '../links/leaders.js';
import { listActive, switchRelease } from './rollbacks.js';

const MACHINE = 'folders';
/** Each child has several keys in the index, so that a range over a few children takes several steps. */
const KEYS_PER_CHILD = 4;
const CHILDREN = 6;

/** Returns the folders below a root, each with its parent. The first child has two further levels. */
function listTree(root: string): (readonly [key: string, parent: string])[] {
  const children = Array.from({ length: CHILDREN }, (_, at) => [`${root}/${at}`, root] as const);
  return [...children, [`${root}/0/0`, `${root}/0`], [`${root}/0/0/0`, `${root}/0/0`]];
}

/**
 * Clients build trees, stamp the children with `sendEach`, and delete some trees in a cascade. Each child has each stamp
 * of its root once, no folder outlives its root, and none has a stamp that has returned before its creation. With rollbacks, the index changes back and forth meanwhile.
 */
export const ranges: Feature = {
  name: 'ranges',
  needs: ['entities'],
  create({ count, has, note, random: draw }) {
    const roots: string[] = [];
    /** The folders that were placed directly after a stamp had returned, with that stamp. */
    const newcomers = new Map<string, number>();
    let isPublished = false;
    function publish({ cluster }: Stage): void {
      if (!isPublished) cluster.build = { ...cluster.build, [MACHINE]: () => entities(ReversedFolder) };
      isPublished = true;
    }
    function retry(stage: Stage): void {
      const selection = { state: 'failed', command: MACHINE } as const;
      const failed = listReplicas(stage).flatMap(({ replica }) => replica.messages.list(selection).records);
      if (failed.length === 0) return;
      for (const { args, key } of failed) count('retried', `${key} ${args}`);
      requestAtLeaders(stage, MACHINE, 'retry', (_, { proposer }) =>
        proposer.proposeOwn({ kind: 'resolve-messages', action: 'retry', selection }),
      );
    }
    return {
      machines: { [MACHINE]: () => entities(Folder) },
      use({ client, random }) {
        const addRoot = (): string => roots[roots.push(`r${roots.length}`) - 1]!;
        const drawRanks = () => Array.from({ length: KEYS_PER_CHILD }, () => Math.floor(2_000 * random()));
        let built: string | undefined;
        let lastStamp = 0;
        return {
          async round() {
            // One range causes as much work as several rounds of other features.
            if (random() < 0.7) return;
            const root = built ?? addRoot();
            const isNew = built === undefined;
            // A call that has failed may still run later, so the next round then begins another tree.
            built = undefined;
            if (isNew) {
              await call(client, MACHINE, root).run('place', 'top', [0]);
              const place = ([key, parent]: readonly [string, string]) =>
                call(client, MACHINE, key).run('place', parent, drawRanks());
              await Promise.all(listTree(root).map(place));
            }
            await call(client, MACHINE, root).run('stampChildren', String(++lastStamp));
            note();
            const newcomer = `${root}/after-${lastStamp}`;
            newcomers.set(newcomer, lastStamp);
            await call(client, MACHINE, newcomer).run('place', root, drawRanks());
            count('newcomer', newcomer);
            if (random() < 0.2) await call(client, MACHINE, root).run('removeTree');
            else built = root;
          },
        };
      },
      operate(stage) {
        if (draw() < 0.3) retry(stage);
        if (!has('rollbacks') || roots.length === 0) return;
        // A new cluster takes the build of its first leader, so no deployment may precede that.
        if (listActive(stage, MACHINE).length === 0) return;
        publish(stage);
        maybeUpgradeNode(stage, draw, 0.2);
        if (draw() < 0.3) switchRelease(stage, MACHINE, draw() < 0.5 ? 'newest' : undefined);
      },
      finish(stage) {
        if (isPublished) upgradeAllNodes(stage);
      },
      async audit(client, stage) {
        retry(stage);
        const read = (key: string) => call(client, MACHINE, key).read<string[] | undefined>('read');
        for (const [key, stamp] of newcomers) {
          const earlier = (await read(key))?.filter((own) => Number(own) <= stamp) ?? [];
          check(earlier.length === 0, 'ranges-skip-newer', `${key} has the earlier stamps ${earlier.join()}`);
        }
        for (const root of roots) {
          const expected = await read(root);
          for (const [key, parent] of listTree(root)) {
            const actual = await read(key);
            check(
              expected !== undefined || actual === undefined,
              'cascades-finish',
              `${key} has outlived its root`,
            );
            // A retry changes the order of ranges.
            const [own, ofRoot] = [actual, expected].map((stamps = []) => stamps.toSorted().join());
            check(
              parent !== root || own === ofRoot,
              'ranges-reach-once',
              `${key} has the stamps ${own}, not ${ofRoot}`,
            );
          }
        }
      },
    };
  },
};
