/**
 * Erasure: find, export and erase the data of a user
 *
 * @module
 */
export { erasure } from './attach.js';
export { Eraser } from './eraser.js';
export type { DataReport, DataSubject, ErasureReport, ExportedData } from './report.js';
