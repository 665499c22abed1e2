import { entities } from 'decoraft/server';
import { Todos } from './generated/operations.js';

/** The machines of a node, in development and in production. Clients and `ref` use these names. */
export const createMachines = () => ({ todos: entities(Todos) });
