import { cmd, StateMachine } from 'decoraft';
import { defineOperations } from 'decoraft/internal/state-machine';
import { choose } from 'decoraft/internal/testing';
import { entities } from 'decoraft/server';
import { Caller, check, type Feature } from '../feature.js';

const DEFAULTS = { members: [] as string[] };
const FULL = 3;

/** Starts from a shallow copy of a constant, and is destroyed when it is full. */
class Team extends StateMachine {
  private state = { ...DEFAULTS };

  @cmd join(): string[] {
    if (this.state.members.push(this.key) >= FULL) this.destroy();
    return this.state.members;
  }
}

defineOperations(Team, '\nmachine Team\ncmd join(): string[]\n');

/** Entities are created, listed and destroyed. Each starts with a state of its own. */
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
      return { round: () => (random() < 0.8 ? join(`${name}/${choose(random, ['', '..', '😀'])}`) : list()) };
    },
  }),
};
