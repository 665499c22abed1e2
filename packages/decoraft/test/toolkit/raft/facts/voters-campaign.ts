import { type Fact, assertFact } from './fact.js';

/** A server that is not a voter in its own configuration never campaigns (thesis §4.2.1, §4.2.2). */
export function votersCampaign(): Fact {
  const followers = new Set<string>();
  return {
    stepped: ({ id, status }) => {
      const { configuration, role } = status;
      const { voters, votersOutgoing } = configuration;
      if (role === 'follower') followers.add(id);
      else if (followers.delete(id)) {
        assertFact(
          voters.includes(id) || votersOutgoing.includes(id),
          `${id} campaigns only if it is a voter`,
        );
      }
    },
  };
}
