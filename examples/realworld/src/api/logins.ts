import type { Cluster } from 'decoraft/client';
import { createToken } from 'decoraft/server';
import type { HonoRequest } from 'hono';
import { sign, verify } from 'hono/jwt';
import { createHmac } from 'node:crypto';
import { createAppClient } from '../generated/client.js';
import { ApiError } from './errors.js';

const LOGIN_SECONDS = 7 * 86_400;

/** All visitors call under this ID, and share its quotas. No `User` has it, so the rules only let them read. */
const VISITOR_ID = 'visitor';

/** Signs and checks the JWTs that the specification requires, and returns a client for each caller. */
export class Logins {
  private readonly signingKey: string;

  constructor(
    private readonly cluster: Cluster,
    private readonly secret: string,
  ) {
    this.signingKey = createHmac('sha256', secret).update('login').digest('hex');
  }

  createApiToken(id: string): Promise<string> {
    return sign({ sub: id, exp: Math.floor(Date.now() / 1_000) + LOGIN_SECONDS }, this.signingKey);
  }

  /** With this token, a page connects to the cluster itself, for live queries. */
  createClusterToken(id: string): Promise<string> {
    return createToken({ secret: this.secret, id });
  }

  async getUserId(request: HonoRequest): Promise<string> {
    const token = request.header('authorization')?.replace(/^Token /, '');
    if (!token) throw new ApiError(401, { token: ['is missing'] });
    const claims = await verify(token, this.signingKey, 'HS256').catch(() => undefined);
    if (!claims) throw new ApiError(401, { token: ['is invalid'] });
    return String(claims['sub']);
  }

  /** Returns a client with the rights and quotas of the logged-in user. */
  async actAsUser(request: HonoRequest) {
    return this.actAs(await this.getUserId(request));
  }

  /** Like `actAsUser`, for a route that needs no login. */
  async actAsReader(request: HonoRequest) {
    return request.header('authorization') ? this.actAsUser(request) : this.actAs(VISITOR_ID);
  }

  actAs(id: string) {
    return createAppClient(this.cluster, { actAs: { id } });
  }
}
