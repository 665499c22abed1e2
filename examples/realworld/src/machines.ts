import { entities } from 'decoraft/server';
import { Article, Fan, Site, User } from './generated/operations.js';

/** `ref` finds the entities by these names. */
export function createMachines() {
  return { users: entities(User), articles: entities(Article), fans: entities(Fan), site: new Site() };
}
