/** Limits everything that a user can send. The messages are those of the RealWorld specification. */
import { z } from 'zod';

function requiredText(maxLength: number) {
  return z
    .string({ error: ({ input }) => (input === undefined ? "can't be blank" : 'is invalid') })
    .regex(/\S/, { error: "can't be blank", abort: true })
    .max(maxLength, 'is too long');
}

/** An empty field of a form removes the value. */
const optionalText = z
  .string('is invalid')
  .max(2_000, 'is too long')
  .nullable()
  .transform((text) => text || null);

const username = requiredText(100);
const email = requiredText(254).toLowerCase().pipe(z.email('is invalid'));
const password = requiredText(200);
const newPassword = password.min(8, 'is too short');

export const registration = z.object({ username, email, password: newPassword });
export const credentials = z.object({ email, password });
export const settings = registration.extend({ bio: optionalText, image: optionalText }).exactPartial();

const tagList = z
  .array(requiredText(50), 'is invalid')
  .max(10, 'is too long')
  .transform((tags) => [...new Set(tags)].toSorted());

const content = z.object({
  title: requiredText(200),
  description: requiredText(500),
  body: requiredText(10_000),
  tagList,
});

export const draft = content.extend({ tagList: tagList.default([]) });
export const edits = content.exactPartial();
export const comment = z.object({ body: requiredText(2_000) });

/** An index returns at most 1,000 entries at a time, which limits the sum of both numbers. */
export const page = z.object({
  limit: z.coerce.number().int().min(1).max(100).default(20),
  offset: z.coerce.number().int().min(0).max(900).default(0),
});

export const search = z.object({
  text: requiredText(200),
  tag: z.string().exactOptional(),
  after: z.string().exactOptional(),
});

export type Content = z.infer<typeof content>;
export type Page = z.infer<typeof page>;
export type Search = z.infer<typeof search>;
