import { cmd, event, qry, StateMachine, sub } from 'decoraft';
import { z } from 'zod';

enum Level {
  Low = 1,
  High = 2,
}
const id = z.uuid().brand<'UserId'>();
export const User = z.object({
  id,
  name: z.string().trim().min(1),
  nickname: z.string().optional(),
  manager: id.nullable(),
  role: z.enum(['user', 'admin']).default('user'),
  level: z.enum(Level),
  born: z.date(),
  tags: z.array(z.string()).readonly(),
  scores: z.record(z.string(), z.number()),
  limits: z.partialRecord(z.enum(['day', 'week']), z.bigint()),
  place: z.tuple([z.number(), z.number()]),
  seen: z.map(z.string(), z.set(z.number())),
  contact: z.union([z.string(), z.object({ phone: z.string() }).readonly()]),
  extra: z.json(),
  none: z.object({}),
});
const shape = z.discriminatedUnion('kind', [
  z.object({ kind: z.literal('circle'), radius: z.number() }),
  z.strictObject({ kind: z.literal('square'), side: z.number() }),
]);
const category = z.object({
  name: z.string(),
  get children() {
    return z.array(category);
  },
});
const point = z.object({ x: z.number() }).brand<'Point'>();
const path = z.array(point).brand<'Path'>();
const both = z.intersection(z.object({ a: z.string() }), z.object({ b: z.number() }));

export type User = z.infer<typeof User>;
export type UserId = z.infer<typeof id>;
export type Category = z.infer<typeof category>;
export type Path = z.infer<typeof path>;
export interface Draft extends Omit<
  User,
  'id' | 'extra' | 'seen' | 'contact' | 'limits' | 'scores' | 'none'
> {
  note: string;
}

export class WithZod extends StateMachine {
  private readonly users = new Map<UserId, User>();
  private categories: Category[] = [];
  private route: Path | undefined;

  @sub onShape = event<(id: UserId) => z.infer<typeof shape>>();

  @cmd({ input: User }) add(user: User): UserId {
    this.users.set(user.id, user);
    return user.id;
  }

  @cmd file(root: Category, route: Path): void {
    this.categories.push(root);
    this.route = route;
  }

  @qry describe(draft: Draft, brief: Pick<User, 'name' | 'role'>, pair: z.input<typeof both>): string {
    return [draft.note, brief.name, pair.a, this.route?.length].join();
  }
}
