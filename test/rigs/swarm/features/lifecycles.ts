import { isEntityMissing } from 'decoraft/internal/protocol';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Caller, check, type Feature } from '../feature.js';
import { Team } from '../machines/generated/operations.js';
import { FULL } from '../machines/team.machine.js';

/** Entities are created, listed and destroyed. Each starts with a state of its own, and only `join` creates one. */
export const lifecycles: Feature = {
  name: 'lifecycles',
  needs: ['entities'],
  create: ({ note }) => ({
    machines: { teams: () => entities(Team) },
    use({ client, name, random }) {
      const teams = Caller.entities(client, 'teams');
      /** Lacks a team after a call with an unknown outcome. */
      const sizes = new Map<string, number>();
      async function join(key: string): Promise<void> {
        const before = sizes.get(key);
        sizes.delete(key);
        const members = await teams.get(key).run<string[]>('join');
        const finding = `${key} had ${before ?? 'some'} members, and now ${members.join()}`;
        check(
          members.every((member) => member === key),
          'own-state',
          finding,
        );
        check(before === undefined || members.length === before + 1, 'commands-once', finding);
        sizes.set(key, members.length % FULL);
        note();
      }
      async function visit(key: string): Promise<void> {
        let size: number | undefined;
        try {
          size = await teams.get(key).run<number>('visit');
        } catch (thrown) {
          if (!isEntityMissing(thrown)) throw thrown;
        }
        check(size !== 0, 'deleted-stays-deleted', `a visit has created ${key}`);
        check(size !== undefined || !sizes.get(key), 'commands-once', `a visit has not found ${key}`);
      }
      async function list(): Promise<void> {
        const listed = new Set<string>();
        for await (const key of teams.keys()) listed.add(key);
        for (const [key, size] of sizes)
          check(
            listed.has(key) === size > 0,
            'keys-are-listed',
            `${key} is ${size ? 'missing' : 'still listed'}`,
          );
      }
      const actions = [join, join, join, visit, list];
      return { round: () => choose(random, actions)(`${name}/${choose(random, ['', '..', '😀'])}`) };
    },
  }),
};
