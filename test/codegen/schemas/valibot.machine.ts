import { cmd, event, StateMachine, sub } from 'decoraft';
import * as v from 'valibot';
import { type InferOutput } from 'valibot';

const id = v.pipe(v.string(), v.brand('UserId'));
const user = v.object({
  id,
  name: v.pipe(v.string(), v.minLength(1)),
  nickname: v.optional(v.string()),
  manager: v.nullish(id),
  role: v.optional(v.picklist(['user', 'admin']), 'user'),
  born: v.date(),
  tags: v.pipe(v.array(v.string()), v.readonly()),
  scores: v.record(v.string(), v.number()),
  place: v.tuple([v.number(), v.number()]),
  seen: v.map(v.string(), v.set(v.number())),
  point: v.pipe(v.object({ x: v.number() }), v.brand('Point')),
  both: v.intersect([v.object({ a: v.string() }), v.object({ b: v.number() })]),
});
const shape = v.variant('kind', [
  v.object({ kind: v.literal('circle'), radius: v.number() }),
  v.strictObject({ kind: v.literal('square'), side: v.number() }),
]);
export interface Tree {
  children: Tree[];
}
const tree: v.GenericSchema<Tree> = v.object({ children: v.array(v.lazy(() => tree)) });

export type User = v.InferOutput<typeof user>;

export class WithValibot extends StateMachine {
  private readonly users: User[] = [];

  @sub onShape = event<() => InferOutput<typeof shape>>();

  @cmd({ input: [user, tree] }) add(added: User, root: v.InferOutput<typeof tree>): number {
    return this.users.push(added) + root.children.length;
  }
}
