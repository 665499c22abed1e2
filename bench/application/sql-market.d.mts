import type { Market } from './market.js';

export function openSqlMarket(connectionString: string): Promise<Market>;
