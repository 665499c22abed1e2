import { defineMigration } from '../../support/releases.js';
import * as generated from './generated/operations.js';

export class TextLedger extends generated.TextLedger {}

defineMigration(TextLedger, generated.Ledger);
