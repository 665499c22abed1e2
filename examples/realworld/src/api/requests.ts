import type { HonoRequest } from 'hono';
import { z } from 'zod';
import { ApiError } from './errors.js';

/** Reads a body such as `{ "article": { … } }`, whose only property has this `name`. */
export async function readBody<Value>(
  request: HonoRequest,
  name: string,
  schema: z.ZodType<Value>,
): Promise<Value> {
  const body = await request.json<Record<string, unknown> | null>().catch(() => null);
  const fields = z.looseObject({}).safeParse(body?.[name]);
  if (!fields.success) throw new ApiError(422, { [name]: ['is invalid'] });
  return parse(fields.data, schema);
}

export function readQuery<Value>(request: HonoRequest, schema: z.ZodType<Value>): Value {
  return parse(request.query(), schema);
}

function parse<Value>(fields: object, schema: z.ZodType<Value>): Value {
  const result = schema.safeParse(fields);
  if (!result.success) throw new ApiError(422, z.flattenError(result.error).fieldErrors);
  return result.data;
}
