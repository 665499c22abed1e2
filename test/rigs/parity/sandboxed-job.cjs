/** A job that BullMQ and node-cron run in a child process. */
module.exports = async () => process.pid;
module.exports.task = module.exports;
