import { entities } from 'decoraft/server';
import { Diary, Errand, Person } from './generated/operations.js';

export const createCode = () => ({
  machines: {
    people: entities(Person),
    diaries: entities(Diary),
    paused: entities(Diary),
    errands: entities(Errand),
    board: new Diary(),
  },
  groups: { far: () => ({ machines: { diaries: entities(Diary) } }) },
});
