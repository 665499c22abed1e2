/** Each method has one mistake for the generator to report, except those with types that merely lack a name. */
import { cmd, StateMachine } from 'decoraft';
import * as v from 'valibot';
import { z } from 'zod';

const link = z.object({ name: z.string(), url: z.instanceof(URL) });
const ids = z.object({ user: z.string().brand<'User'>(), team: z.string().brand<'Team'>() });
const name = v.object({ name: v.string() });
const tree = z.object({
  get children() {
    return z.array(tree);
  },
});

export class Mistakes extends StateMachine {
  @cmd instance(_one: z.infer<typeof link>, _more: z.input<typeof link>[]): void {}
  @cmd schema(_name: typeof name): void {}
  @cmd brands(_ids: z.infer<typeof ids>): void {}
  @cmd recursion(_tree: z.infer<typeof tree>): void {}
  @cmd({ input: z.iso.date().transform((text) => new Date(text)) }) expects(_day: Date): void {}
  @cmd({ input: [undefined, z.string().transform(Number)] }) returns(_id: string, _count: string): void {}
}
