import { entities } from 'decoraft/server';
import { Bill, Claim, Club, Diary, Errand, Patron, Person } from './generated/operations.js';

export const createClubs = () => ({
  clubs: entities(Club),
  bills: entities(Bill),
  patrons: entities(Patron),
  claims: entities(Claim),
});

export const createCode = () => ({
  machines: {
    people: entities(Person),
    diaries: entities(Diary),
    paused: entities(Person),
    errands: entities(Errand),
    ...createClubs(),
    board: new Diary(),
  },
  groups: { far: () => ({ machines: { diaries: entities(Diary) } }) },
});
