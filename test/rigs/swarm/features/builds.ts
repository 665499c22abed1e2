import type { StateMachine } from 'decoraft';
import type { Cluster, IndexPage } from 'decoraft/client';
import { Split } from 'decoraft/internal/features/split';
import { isBlocked } from 'decoraft/internal/protocol';
import { choose, type Stage } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { getCode, maybeUpgradeNode, upgradeAllNodes } from '../deployments.js';
import { call, check, type Feature, follow, listReplicas } from '../feature.js';
import * as shelves1 from '../shelves/generated/operations.js';
import { ShelfClient } from '../shelves/generated/shelf.client.js';
import * as shelves2 from '../shelves/release-2/generated/operations.js';
import * as shelves3 from '../shelves/release-3/generated/operations.js';
import type { ShelfEntry } from '../shelves/shelf.machine.js';
import { switchRelease } from './rollbacks.js';

const SHELF_RELEASES = [shelves1.Shelf, shelves2.Shelf, shelves3.Shelf] as const;
const MACHINE = 'bookshelves';
const APPLICATION = getCode(shelves1.Shelf).application!;
const ALL = { limit: 1_000 };
const FACT = 'indexes-match-entities';
const WAYS = ['add', 'add', 'add', 'add', 'clear', 'destroy', 'twin', 'damage'];

type Page = IndexPage<ShelfEntry>;

const open = (client: Cluster) => ShelfClient.entities(client, MACHINE);
const assertRowsListed = (difference: string): void =>
  check(difference === '', 'indexes-match-rows', difference);
const describe = (items: Page['items'] = []): string =>
  items
    .map(({ entity, key, value }) => `${entity}=${key}@${value.release}`)
    .toSorted()
    .join();

/**
 * Two releases replace an index of entities and one of a table, which takes several rounds. Meanwhile users write, also
 * data that blocks the switch, and the operator cancels, rolls back and resumes. Each read finds a complete index.
 */
export const builds: Feature = {
  name: 'builds',
  needs: ['entities'],
  create({ count, draws, fail, note, random: draw }) {
    const publishAtMs = [
      draws.number('buildAtMs', [1_000, 2_500]),
      draws.number('migrateAtMs', [3_000, 5_000]),
    ];
    const rollbackShare = draws.number('cancelShare', [0.03, 0.3]);
    let published = 0;
    let audited = '';
    function publishNext({ cluster }: Stage): void {
      published += 1;
      const type = SHELF_RELEASES[published]!;
      cluster.build = { ...cluster.build, [MACHINE]: () => entities<StateMachine>(type) };
    }
    return {
      machines: { [MACHINE]: () => entities(SHELF_RELEASES[0]) },
      use({ client, name, random }) {
        const live = ShelfClient.entities(client, MACHINE).live.byStock(ALL);
        /** Lacks a shelf after a call with an unknown outcome, which may still happen. */
        const changes = new Map(Array.from('abcdef', (letter) => [`${name}/${letter}`, 0]));
        const keys = [...changes.keys()];
        const blocking = new Set<string>();
        follow(live, fail, ({ value }) => {
          try {
            if (value) checkPage(value);
          } catch (thrown) {
            fail(thrown);
          }
        });
        async function change(key: string, way: string): Promise<void> {
          const before = changes.get(key);
          const isBlocking = way === 'twin' || way === 'damage';
          changes.delete(key);
          if (isBlocking) blocking.add(key);
          assertRowsListed(await call(client, MACHINE, key).run('change', way));
          if (!isBlocking) blocking.delete(key);
          if (before !== undefined) changes.set(key, way === 'destroy' ? 0 : before + 1);
        }
        async function list(): Promise<void> {
          const page = await open(client).byStock(ALL);
          checkPage(page);
          for (const [key, written] of changes) {
            const listed = page.items.find(({ entity }) => entity === key)?.value.changes ?? 0;
            check(listed === written, FACT, `a page has ${listed} changes of ${key}, not ${written}`);
          }
        }
        return {
          round() {
            if (random() < 0.3) return list();
            const [urgent = keys.find((key) => changes.get(key) === 0)] = blocking;
            return urgent ? change(urgent, 'add') : change(choose(random, keys), choose(random, WAYS));
          },
          verify() {
            const shown = describe(live.current?.items);
            check(shown === audited, 'live-queries-converge', `a live page has ${shown}, not ${audited}`);
          },
        };
      },
      stepped({ group, isLeader, replica }) {
        const staged = isLeader && replica.machines.staged.find(APPLICATION);
        if (!staged) return;
        note();
        count(staged.isRollback ? 'staged-rollback' : 'staged', String(staged.timeMs));
        if (!replica.get(Split).isChild) return;
        count('staged-in-part', String(staged.timeMs));
        if (replica.get(Split).isFrozen) count('frozen', String(staged.timeMs));
        const own = replica.upgrades.listReleases().find(({ application }) => application === APPLICATION)!;
        const isLeftBehind = own.staged?.waitsFor.length === 0 && isBlocked(own);
        check(!isLeftBehind, 'parts-switch-together', `the root has switched, but ${group} is blocked`);
      },
      operate(stage) {
        const { nowMs } = stage.world;
        const releases = listReleases(stage);
        if (releases.length === 0) return;
        if (releases.some(isBlocked)) count('blocked', String(nowMs));
        if (nowMs >= (publishAtMs[published] ?? Infinity)) publishNext(stage);
        maybeUpgradeNode(stage, draw, 0.5);
        if (draw() >= rollbackShare) return;
        const step = switchRelease(stage, MACHINE, draw() < 0.5 ? 'newest' : undefined);
        if (step?.isCancellation) count('cancelled', String(nowMs));
      },
      finish(stage) {
        while (published < publishAtMs.length) publishNext(stage);
        upgradeAllNodes(stage);
      },
      async audit(client, stage) {
        const stored: Page['items'][number][] = [];
        const isDone = listReleases(stage).every(
          ({ release, staged }) => release === SHELF_RELEASES.length && !staged,
        );
        const keys = await Array.fromAsync(open(client).keys());
        await Promise.all(
          keys.map(async (entity) => {
            const shelf = call(client, MACHINE, entity);
            assertRowsListed(await shelf.read('compare'));
            if (!isDone) await shelf.run('correct');
            stored.push({ entity, ...(await shelf.read<ShelfEntry>('entry')) });
          }),
        );
        switchRelease(stage, MACHINE, 'newest');
        check(isDone, 'deployments-finish', `the shelves run ${JSON.stringify(listReleases(stage))}`);
        const listed = describe((await open(client).byStock(ALL)).items);
        audited = describe(stored);
        check(listed === audited, FACT, `the page has ${listed}, not ${audited}`);
      },
    };
  },
};

/** A page has each entity once, and only entries of one release. */
function checkPage({ items }: Page): void {
  const isDistinct = new Set(items.map(({ entity }) => entity)).size === items.length;
  const isOfOneRelease = new Set(items.map(({ value }) => value.release)).size <= 1;
  check(isDistinct && isOfOneRelease, FACT, `a page has ${describe(items)}`);
}

function listReleases(stage: Stage) {
  return listReplicas(stage)
    .flatMap(({ replica }) => replica.upgrades.listReleases())
    .filter(({ application }) => application === APPLICATION);
}
