import type { Cluster } from 'decoraft/client';
import { Hono } from 'hono';
import { randomUUID } from 'node:crypto';
import { createAppClient } from '../generated/client.js';
import * as schemas from '../schemas.js';
import { ApiError } from './errors.js';
import type { Logins } from './logins.js';
import { hashPassword, isPassword } from './passwords.js';
import { readBody } from './requests.js';

/** These routes handle passwords, so they alone call with the rights of the web server. */
export function createAccountRoutes(cluster: Cluster, logins: Logins): Hono {
  const { users } = createAppClient(cluster);
  const routes = new Hono();

  async function readUser(id: string) {
    const account = await users.get(id).read();
    return { ...account, token: await logins.createApiToken(id) };
  }

  routes.post('/users', async ({ json, req }) => {
    const { email, password, username } = await readBody(req, 'user', schemas.registration);
    const id = randomUUID();
    await users.get(id).register(username, email, await hashPassword(password));
    return json({ user: await readUser(id) }, 201);
  });

  routes.post('/users/login', async ({ json, req }) => {
    const { email, password } = await readBody(req, 'user', schemas.credentials);
    const { items } = await users.byEmail({ prefix: email, limit: 1 });
    const id = items[0]?.entity;
    const isValid = id !== undefined && (await isPassword(password, await users.get(id).getPasswordHash()));
    if (!isValid) throw new ApiError(401, { credentials: ['invalid'] });
    return json({ user: await readUser(id) });
  });

  routes.get('/user', async ({ json, req }) => {
    const id = await logins.getUserId(req);
    return json({ user: await readUser(id) });
  });

  routes.put('/user', async ({ json, req }) => {
    const id = await logins.getUserId(req);
    const { password, ...changes } = await readBody(req, 'user', schemas.settings);
    const passwordHash = password === undefined ? undefined : await hashPassword(password);
    await users.get(id).update(changes, passwordHash);
    return json({ user: await readUser(id) });
  });

  routes.post('/token', async ({ json, req }) => {
    const id = await logins.getUserId(req);
    return json({ token: await logins.createClusterToken(id) });
  });

  return routes;
}
