import { createToken } from 'decoraft/server';
import { execFileSync, spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { existsSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { ROOT } from '../../../../scripts/workspace.mjs';
import { until } from '../../../support/node-process.js';
import { bundle } from '../../../web/bundle.js';

/** Records each socket and each sent message, below the client. */
const HTML = `<!doctype html><head><script>
  const dialled = new Set();
  WebSocket = class extends WebSocket {
    constructor(url) { super(url); dialled.add(url); }
    send(bytes) { page.sent.push(new TextDecoder('latin1').decode(bytes)); super.send(bytes); }
  };
</script><script type="module" src="/page.js"></script></head><body>`;

/** Takes nginx from `PATH`, or installs it from conda-forge. */
function findNginx() {
  if (!spawnSync('nginx', ['-v']).error) return 'nginx';
  const prefix = join(ROOT, 'node_modules/.cache/nginx');
  const flags = ['--yes', '--quiet', '--prefix', prefix, '--override-channels', '--channel', 'conda-forge'];
  const path = join(prefix, 'sbin/nginx');
  if (!existsSync(path)) execFileSync('micromamba', ['create', ...flags, 'nginx'], { stdio: 'inherit' });
  return path;
}

/** Passes `/db` to the nodes, and all else to the web server. Returns a function that stops nginx. */
export async function startNginx({ address, directory, nodes, web }) {
  const temporary = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${name};`,
  );
  // As root, nginx looks up a default group that Debian lacks.
  const user = process.getuid() === 0 ? 'user root;' : '';
  writeFileSync(
    join(directory, 'nginx.conf'),
    `${user} daemon off; master_process off; pid nginx.pid; events {}
    http {
      access_log off; ${temporary.join(' ')}
      upstream nodes { ${nodes.map((node) => `server ${node} max_fails=0;`).join(' ')} }
      server {
        listen ${address};
        location / { proxy_pass http://${web}; }
        location /db {
          proxy_pass http://nodes/;
          proxy_http_version 1.1;
          proxy_set_header Upgrade $http_upgrade;
          proxy_set_header Connection upgrade;
        }
      }
    }`,
  );
  const child = spawn(findNginx(), ['-p', directory, '-c', 'nginx.conf', '-e', 'error.log'], {
    stdio: 'inherit',
  });
  const exited = once(child, 'exit');
  process.on('exit', () => child.kill('SIGKILL'));
  await until(
    'nginx serves the page',
    async () => (await fetch(`http://${address}`).catch(() => undefined))?.ok,
  );
  return async () => {
    child.kill('SIGKILL');
    await exited;
  };
}

/** Serves the page, a login with a cookie, and tokens. */
export async function startWebServer(address, secret) {
  const hadMode = 'NODE_ENV' in process.env;
  const { code } = await bundle('test/rigs/stacks/nginx/page.mjs');
  // Vite sets the production mode, in which the nodes would refuse a machine without a release.
  if (!hadMode) delete process.env.NODE_ENV;
  const web = { tokenRequests: 0, close: () => server.close() };
  const respond = async ({ headers, url }, response) => {
    const [path, user = ''] = url.split('?');
    if (path === '/page.js') return response.setHeader('content-type', 'text/javascript').end(code);
    if (path === '/api/login') return response.setHeader('set-cookie', `user=${user}; Path=/`).end();
    if (path !== '/api/token') return response.setHeader('content-type', 'text/html').end(HTML);
    web.tokenRequests += 1;
    const [, id] = /user=(\w+)/.exec(headers.cookie) ?? [];
    return id ? response.end(await createToken({ secret, id })) : response.writeHead(401).end();
  };
  const server = createServer((request, response) => void respond(request, response));
  const [host, port] = address.split(':');
  await once(server.listen(Number(port), host), 'listening');
  return web;
}
