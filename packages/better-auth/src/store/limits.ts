/** The life of a token. A client fetches the next token after half of this time. */
export const TOKEN_TTL_MS = 300_000;

/** The number of entities that one command may change. */
export const MAX_WRITES = 100;

/** The records that one page of a search loads at most. */
export const PAGE_RECORDS = 200;

/** A command may read 1,000 entities. This leaves room for its writes, and for a page that has grown. */
export const MAX_CHECKED_RECORDS = 500;
