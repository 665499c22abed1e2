/** The life of a token. A client fetches the next token after half of this time. */
export const TOKEN_TTL_MS = 300_000;

/** Outlasts the last token of a session, also if the clocks of the servers differ by minutes. */
export const KEEP_LOGOUT_MS = 2 * TOKEN_TTL_MS;

/** The time that the copy of a member has to confirm a change. After it, the nodes refuse a user who has lost a role. */
export const CONFIRM_MS = 5_000;

/** The logins of one user. A further one ends her oldest. Better Auth lists and revokes at most 100. */
export const MAX_SESSIONS = 20;

/** The writes of one command. Decoraft allows 100 entities, and a member changes two. */
export const MAX_WRITES = 50;

/** The records that one page of a search loads at most. */
export const PAGE_RECORDS = 200;

/** A command may read 1,000 entities. This leaves room for its writes, and for a page that has grown. */
export const MAX_CHECKED_RECORDS = 500;

/** The characters of one record. Better Auth accepts a name of any length, which would break each list that has it. */
export const MAX_RECORD_LENGTH = 65_536;
