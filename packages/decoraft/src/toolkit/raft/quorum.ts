/** The number of voters that form a majority of `count` (§5.2). */
export function getMajority(count: number): number {
  return Math.floor(count / 2) + 1;
}

/**
 * The highest value that a majority of voters has reached: a log index (§5.3) or a heartbeat round.
 *
 * @param reached The value of each voter; 0 for a voter that has not responded.
 * @returns 0 if there are no voters.
 */
export function majorityIndex(reached: readonly number[]): number {
  const sorted = reached.toSorted((left, right) => right - left);
  return sorted[getMajority(reached.length) - 1] ?? 0;
}

/**
 * The highest value that a majority of each half has reached (§6): a joint configuration needs both halves to
 * agree.
 *
 * @param incoming The values of the incoming voters, or of all voters unless joint.
 * @param outgoing The values of the outgoing voters. An empty half is ignored.
 * @returns 0 if neither half has voters.
 */
export function jointCommitted(incoming: readonly number[], outgoing: readonly number[]): number {
  if (outgoing.length === 0) return majorityIndex(incoming);
  if (incoming.length === 0) return majorityIndex(outgoing);
  return Math.min(majorityIndex(incoming), majorityIndex(outgoing));
}

export type VoteResult = 'won' | 'lost' | 'pending';

/**
 * The result of an election so far.
 *
 * @param votes The vote of each voter; `undefined` if it has not responded.
 * @returns `lost` once the outstanding votes cannot win the election, and if there are no voters.
 */
export function voteResult(votes: readonly (boolean | undefined)[]): VoteResult {
  if (votes.length === 0) return 'lost';
  let granted = 0;
  let missing = 0;
  for (const vote of votes) {
    if (vote === true) granted++;
    if (vote === undefined) missing++;
  }
  const needed = getMajority(votes.length);
  if (granted >= needed) return 'won';
  return granted + missing >= needed ? 'pending' : 'lost';
}

/**
 * The result so far of an election that must win both halves (§6). `lost` once either half is lost. An empty
 * half is ignored; without any voters the election is `lost`.
 */
export function jointVoteResult(
  incoming: readonly (boolean | undefined)[],
  outgoing: readonly (boolean | undefined)[],
): VoteResult {
  if (outgoing.length === 0) return voteResult(incoming);
  if (incoming.length === 0) return voteResult(outgoing);
  const halves = [voteResult(incoming), voteResult(outgoing)];
  if (halves.includes('lost')) return 'lost';
  return halves.includes('pending') ? 'pending' : 'won';
}
