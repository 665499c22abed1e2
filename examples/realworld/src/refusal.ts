export type RefusalCode =
  | 'comment-forbidden'
  | 'comment-not-found'
  | 'profile-not-found'
  | 'too-many-follows';

/** An error that callers expect. A client receives its code as `error.data.code`. */
export class Refusal extends Error {
  constructor(
    readonly code: RefusalCode,
    message: string,
  ) {
    super(message);
  }
}
