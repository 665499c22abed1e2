/** Stands in for all `node:` modules. Simulated nodes open no files or sockets, so they need only paths and checksums. */
const { buf } = require('crc-32');
const { dirname, join, resolve } = require('pathe');

module.exports = { dirname, join, resolve, crc32: (bytes, seed) => buf(bytes, seed) >>> 0 };
