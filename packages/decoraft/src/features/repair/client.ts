export const REPAIR_SERVICE = 'decoraft.repair';
