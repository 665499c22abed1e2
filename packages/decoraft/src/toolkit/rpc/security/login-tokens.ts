/**
 * The ID of a login's token is this prefix and the ID of its session. A server must recognise such a token even if its
 * program has not loaded the login. Generated code loads this file, so it has no imports.
 */
export const LOGIN_TOKEN_PREFIX = 'better-auth:';
