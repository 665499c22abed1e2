import { World } from './world.js';

/**
 * Runs a script and returns it with the actual trace. A script consists of blocks: commands, `---`, the
 * expected trace and an empty line. `#` starts a comment. The first commands describe the cluster:
 *
 *     cluster a b c [learners d …] [spares e …] [option=value …]   voters, learners, servers that are not members yet;
 *                                           options of the core: numbers, on, off, words
 *     own a option=value …                  options of one server
 *     disk a log=1,1,2 term=2 vote=b commit=1 snapshot=2/1 members=a,b   the content of a's disk. The log is given by
 *                                           its terms, after the snapshot if any; `log=1,1{add-voter.d}` has a change
 *
 * Actions:
 *
 *     campaign a | tick a [times] | propose a x y … | read a context
 *     change a [joint-implicit | joint-explicit] add-voter d remove b …   or `change a leave`
 *     transfer a b | forget-leader a | paused a      calls on a: transfer leadership to b; forget the leader; paused
 *     unreachable a b | report a b finished reports to a: b is unreachable; the outcome of the snapshot sent to b
 *     snapshot a [5] | compact a [5]        a takes a snapshot of its applied state (up to 5); drops entries up to 5,
 *                                           or takes a snapshot and drops all that it covers
 *     ready a                               takes a ready and sends its immediate messages
 *     write a                               makes a's oldest write durable and sends its responses
 *     apply a                               with delayedApply=on: applies a's oldest entries
 *     deliver [a->b | a-> | ->b] [kind] [n] delivers matching messages in flight, the first n, in order; likewise
 *                                           `drop` and `duplicate`
 *     overtake [a->b] [kind]                moves the last matching message before all others
 *     inject a->b kind [name=value …]       adds a message in trace notation that no server sent
 *     crash a [writes]                      a restarts without unwritten data; so many writes still reached the disk
 *     restart a [option=value …]            a finishes its writes, stops, and starts with changed options
 *     settle [without c b->d …]             processes and delivers everything until nothing is left, except messages
 *                                           from or to c, and from b to d
 *     elect a                               campaign and settle, without the trace
 *     quietly …                             any command without its trace
 *
 * Queries: `status`, `log`, `members` of all or some servers, `progress a`, `flight`.
 */
export function runScript(script: string): string {
  const world = new World();
  const written: string[] = [];
  let output: string[] | undefined;
  let trace: string[] = [];
  for (const line of `${script.trimEnd()}\n`.split('\n')) {
    if (output !== undefined) {
      // Skip the old trace, which ends with an empty line.
      if (line !== '') continue;
      written.push(...output, '');
      output = undefined;
    } else if (line === '---') {
      written.push(line);
      output = trace.length > 0 ? trace : ['nothing'];
      trace = [];
    } else {
      if (line !== '' && !line.startsWith('#')) trace.push(...world.run(line.split(' ')));
      written.push(line);
    }
  }
  if (trace.length > 0) throw new Error('the last commands have no trace: --- is missing');
  return `${written.join('\n').trimEnd()}\n`;
}
