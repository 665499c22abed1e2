import { Hono } from 'hono';
import type { Logins } from './logins.js';

export function createProfileRoutes(logins: Logins): Hono {
  const routes = new Hono();

  routes.get('/profiles/:username', async ({ json, req }) => {
    const { site } = await logins.actAsReader(req);
    return json({ profile: await site.profile(req.param('username')) });
  });

  routes.post('/profiles/:username/follow', async ({ json, req }) => {
    const id = await logins.getUserId(req);
    const user = logins.actAs(id).users.get(id);
    return json({ profile: await user.follow(req.param('username')) });
  });

  routes.delete('/profiles/:username/follow', async ({ json, req }) => {
    const id = await logins.getUserId(req);
    const user = logins.actAs(id).users.get(id);
    return json({ profile: await user.unfollow(req.param('username')) });
  });

  return routes;
}
