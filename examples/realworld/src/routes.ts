/** Maps the RealWorld API to calls. Each call acts as the signed-in user, so the machines decide on access. */
import { type Cluster, DecoraftError, Secret } from 'decoraft/client';
import { createToken } from 'decoraft/server';
import { type Context, Hono } from 'hono';
import { HTTPException } from 'hono/http-exception';
import { sign, verify } from 'hono/jwt';
import { createHmac, randomUUID } from 'node:crypto';
import { z, ZodError } from 'zod';
import { ArticleClient } from './generated/article.client.js';
import { SiteClient } from './generated/site.client.js';
import { UserClient } from './generated/user.client.js';
import { hashPassword, isPassword } from './passwords.js';
import * as api from './types.js';

type Request = Context<{ Variables: { id?: string } }>;

const WEEK_S = 7 * 86_400;
const STATUSES: Record<string, 403 | 404 | 409 | 422> = {
  AlreadyExists: 409,
  Forbidden: 403,
  InvalidArgument: 422,
  Missing: 404,
  PermissionDenied: 403,
};
const changes = api.settings.extend({ password: z.string().min(8).max(100).optional() });
const login = changes.required({ email: true, password: true });
const signUp = login.required({ username: true });

export function createRoutes(cluster: Cluster, secret: string) {
  const loginKey = createHmac('sha256', secret).update('login').digest('hex');
  const allUsers = UserClient.entities(cluster, 'users');
  const site = (c: Request) => new SiteClient(cluster, 'site', viewAs(c));
  const user = (c: Request) => UserClient.entities(cluster, 'users', actAs(c)).get(getUserId(c));
  const article = (c: Request, slug = c.req.param('slug')!) =>
    ArticleClient.entities(cluster, 'articles', viewAs(c)).get(slug);

  async function readUser(id: string) {
    const token = await sign({ sub: id, exp: Math.floor(Date.now() / 1000) + WEEK_S }, loginKey);
    return { user: { ...(await allUsers.get(id).read()), token } };
  }

  async function saveUser(id: string, { password, ...settings }: z.infer<typeof changes>) {
    const hash = password === undefined ? undefined : new Secret(await hashPassword(password));
    await allUsers.get(id).save(settings, hash);
    return readUser(id);
  }

  async function readArticle(c: Request, slug?: string) {
    return { article: (await article(c, slug).read()) ?? fail(404, 'no such article') };
  }

  const app = new Hono<{ Variables: { id?: string } }>().basePath('/api');
  app.use(async (c, next) => {
    const token = c.req.header('authorization')?.split(' ')[1];
    const claims = token && (await verify(token, loginKey, 'HS256').catch(() => fail(401, 'invalid token')));
    if (claims) c.set('id', String(claims['sub']));
    await next();
  });
  app.onError((error, c) => {
    const { errors, status } = describeError(error);
    return c.json({ errors }, status);
  });

  app.post('/users', async (c) =>
    c.json(await saveUser(randomUUID(), signUp.parse(await read(c, 'user'))), 201),
  );
  app.post('/users/login', async (c) => {
    const { email, password } = login.parse(await read(c, 'user'));
    const [entry] = (await allUsers.email({ prefix: email, limit: 1 })).items;
    if (!entry || !(await isPassword(password, entry.value.reveal()))) fail(401, 'wrong email or password');
    return c.json(await readUser(entry.entity));
  });
  app.get('/user', async (c) => c.json(await readUser(getUserId(c))));
  app.put('/user', async (c) => c.json(await saveUser(getUserId(c), changes.parse(await read(c, 'user')))));
  // With this token, a page connects to the cluster, and follows its feed.
  app.post('/token', async (c) =>
    c.json({ id: c.var.id, token: await createToken({ secret, id: getUserId(c) }) }),
  );

  app.get('/profiles/:name', async (c) => c.json({ profile: await site(c).profile(c.req.param('name')) }));
  app.on(['POST', 'DELETE'], '/profiles/:name/follow', async (c) =>
    c.json({ profile: await user(c).follow(c.req.param('name'), c.req.method === 'POST') }),
  );

  app.get('/tags', async (c) => c.json({ tags: (await site(c).tags()).slice(0, 20) }));
  app.get('/search', async (c) =>
    c.json(toList(await site(c).search(getPage(c), c.req.query('word') ?? ''))),
  );
  app.get('/articles/feed', async (c) => c.json(toList(await user(c).feed(getPage(c)))));
  app.get('/articles', async (c) => {
    const { author, favorited, tag = '' } = c.req.query();
    if (favorited && (author || tag)) fail(422, 'favorited cannot be combined with author or tag');
    const by: api.Filter = favorited ? 'favorited' : `#${tag}`;
    return c.json(toList(await site(c).list(getPage(c), by, favorited || author)));
  });
  app.post('/articles', async (c) => {
    const draft = api.draft.parse({ tagList: [], ...(await read(c, 'article')) });
    const slug = `${draft.title.toLowerCase().replaceAll(/\W+/g, '-')}-${randomUUID().slice(0, 8)}`;
    await article(c, slug).publish(draft);
    return c.json(await readArticle(c, slug), 201);
  });
  app.get('/articles/:slug', async (c) => c.json(await readArticle(c)));
  app.put('/articles/:slug', async (c) => {
    await article(c).edit(await read(c, 'article'));
    return c.json(await readArticle(c));
  });
  app.delete('/articles/:slug', async (c) => {
    await article(c).remove();
    return c.body(null, 204);
  });
  app.on(['POST', 'DELETE'], '/articles/:slug/favorite', async (c) => {
    await article(c).favorite(c.req.method === 'POST');
    return c.json(await readArticle(c));
  });

  app.get('/articles/:slug/comments', async (c) =>
    c.json({ comments: (await article(c).comments()).map(toComment) }),
  );
  app.post('/articles/:slug/comments', async (c) =>
    c.json({ comment: toComment(await article(c).comment((await read(c, 'comment'))?.body)) }, 201),
  );
  app.delete('/articles/:slug/comments/:id', async (c) => {
    await article(c).uncomment(Number(c.req.param('id')));
    return c.body(null, 204);
  });
  return app;
}

function fail(status: 401 | 404 | 422, message: string): never {
  throw new HTTPException(status, { message });
}

function getUserId(c: Request): string {
  return c.var.id ?? fail(401, 'sign in first');
}

function actAs(c: Request) {
  return { actAs: { id: getUserId(c) } };
}

/** A visitor has no ID and may only read. The web server makes such calls in its own name. */
function viewAs(c: Request) {
  return c.var.id || c.req.method !== 'GET' ? actAs(c) : {};
}

function getPage(c: Request): api.Page {
  return { limit: Number(c.req.query('limit') ?? 20), offset: Number(c.req.query('offset') ?? 0) };
}

async function read(c: Request, name: string) {
  const body = await c.req.json().catch(() => fail(422, 'the body must be JSON'));
  return body?.[name];
}

function toList({ articles, articlesCount }: api.ArticleList) {
  return { articles: articles.map(({ body: _body, ...summary }) => summary), articlesCount };
}

function toComment(comment: api.CommentView) {
  return { ...comment, updatedAt: comment.createdAt };
}

function describeError(error: Error) {
  const errors = { body: [error.message] };
  if (error instanceof HTTPException) return { errors, status: error.status };
  if (error instanceof ZodError) return { errors: z.flattenError(error).fieldErrors, status: 422 as const };
  if (error instanceof DecoraftError) {
    const { code, indexName } = (error.data ?? {}) as { code?: string; indexName?: string };
    const status = STATUSES[code ?? error.code];
    // The unique indexes have the names of the fields, so a form can show the error next to the right field.
    if (status) return { errors: indexName ? { [indexName]: ['has already been taken'] } : errors, status };
  }
  console.error(error);
  return { errors: { body: ['internal error'] }, status: 500 as const };
}
