import { Hono } from 'hono';
import * as schemas from '../schemas.js';
import { ApiError } from './errors.js';
import type { Logins } from './logins.js';
import { readBody, readQuery } from './requests.js';

export function createListRoutes(logins: Logins): Hono {
  const routes = new Hono();

  routes.get('/articles', async ({ json, req }) => {
    const { site } = await logins.actAsReader(req);
    const page = readQuery(req, schemas.page);
    const { author, favorited, tag } = req.query();
    if (favorited && (author || tag)) throw new ApiError(422, { favorited: ['takes no other filter'] });
    if (favorited) return json(await site.listFavorites(page, favorited));
    if (author) return json(await site.listByAuthor(page, author, tag));
    return json(await site.listAll(page, tag));
  });

  routes.get('/articles/feed', async ({ json, req }) => {
    const { site } = await logins.actAsUser(req);
    return json(await site.feed(readQuery(req, schemas.page)));
  });

  routes.get('/search', async ({ json, req }) => {
    const { site } = await logins.actAsReader(req);
    return json(await site.search(readQuery(req, schemas.search)));
  });

  routes.get('/tags', async ({ json, req }) => {
    const { site } = await logins.actAsReader(req);
    return json({ tags: await site.tags() });
  });

  return routes;
}

export function createArticleRoutes(logins: Logins): Hono {
  const routes = new Hono();

  routes.post('/articles', async ({ json, req }) => {
    const { site } = await logins.actAsUser(req);
    const draft = await readBody(req, 'article', schemas.draft);
    return json({ article: await site.publish(draft) }, 201);
  });

  routes.get('/articles/:slug', async ({ json, req }) => {
    const { articles } = await logins.actAsReader(req);
    return json({ article: await articles.get(req.param('slug')).read() });
  });

  routes.put('/articles/:slug', async ({ json, req }) => {
    const { articles } = await logins.actAsUser(req);
    const edits = await readBody(req, 'article', schemas.edits);
    return json({ article: await articles.get(req.param('slug')).edit(edits) });
  });

  routes.delete('/articles/:slug', async ({ body, req }) => {
    const { articles } = await logins.actAsUser(req);
    await articles.get(req.param('slug')).remove();
    return body(null, 204);
  });

  routes.post('/articles/:slug/favorite', async ({ json, req }) => {
    const { articles } = await logins.actAsUser(req);
    return json({ article: await articles.get(req.param('slug')).favorite() });
  });

  routes.delete('/articles/:slug/favorite', async ({ json, req }) => {
    const { articles } = await logins.actAsUser(req);
    return json({ article: await articles.get(req.param('slug')).unfavorite() });
  });

  return routes;
}

export function createCommentRoutes(logins: Logins): Hono {
  const routes = new Hono();

  routes.get('/articles/:slug/comments', async ({ json, req }) => {
    const { articles } = await logins.actAsReader(req);
    return json({ comments: await articles.get(req.param('slug')).listComments() });
  });

  routes.post('/articles/:slug/comments', async ({ json, req }) => {
    const { articles } = await logins.actAsUser(req);
    const draft = await readBody(req, 'comment', schemas.comment);
    return json({ comment: await articles.get(req.param('slug')).addComment(draft) }, 201);
  });

  routes.delete('/articles/:slug/comments/:id{\\d+}', async ({ body, req }) => {
    const { articles } = await logins.actAsUser(req);
    await articles.get(req.param('slug')).removeComment(Number(req.param('id')));
    return body(null, 204);
  });

  return routes;
}
