/** The tools that write keys as text keep their dates, bigints and nulls. */
import { toEditCall } from 'decoraft/internal/protocol';
import { createToken, entities } from 'decoraft/server';
import { expect, it } from 'vitest';
import { createRequest, readReply } from '../../../features/http/support.js';
import { decoraft, secret, startCluster, useWorkspace, workspace } from '../../../features/dump/support.js';
import { MeetingClient } from './generated/meeting.client.js';
import { Meeting } from './generated/operations.js';

const ROOM = 2n ** 70n;
const MAY = '2030-05-01T00:00:00.000Z';

useWorkspace();

const start = () => startCluster(() => ({ machines: { meetings: entities(Meeting) }, http: true }));

it('edits, dumps, imports, HTTP and the command line take all types of keys', async () => {
  const { client } = await start();
  const meetings = MeetingClient.entities(client, 'meetings');
  for (const key of 'ab') await meetings.get(key).book(ROOM, null);
  await meetings.get('a').book(ROOM, new Date(MAY));
  const path = ['meetings', 'a', 'history', `[${ROOM}n,${MAY}]`];
  await client.command(toEditCall({ path, key: 'a', json: '1' }, '77'));
  await decoraft('dump --to old');
  expect(workspace.read('old/meetings_history.jsonl')).toContain(':77}');

  await start();
  expect(await decoraft('import old')).toMatch(/history: 3 created.*starts: 3 created/s);
  await decoraft('dump --to new');
  for (const file of ['meetings_history.jsonl', 'meetings_starts.jsonl'])
    expect(workspace.read(`new/${file}`)).toBe(workspace.read(`old/${file}`));

  const token = await createToken({ secret, id: 'server', roles: ['decoraft:backend'] });
  const get = async (query: string, body?: object) => {
    const url = `http://${process.env['DECORAFT_ADDRESSES']}/api/meetings/${query}`;
    return (await readReply(fetch(createRequest(url, body, { authorization: `Bearer ${token}` })))).body;
  };
  const key = [`${ROOM}`, MAY];
  const page = { items: [{ entity: 'a', key }] };
  expect(await get(`byRoom?limit=9&prefix=${JSON.stringify(key)}`)).toEqual(page);
  expect(await get('byRoom', { prefix: key[0], intersect: [key], limit: 9 })).toEqual(page);
  expect(await get(`byStart?limit=9&min=${MAY}`)).toEqual({ items: [{ entity: 'a', key: MAY }] });
  expect(await get('byStart?limit=9&prefix=null')).toEqual({ items: [{ entity: 'b', key: null }] });
  const { output } = await workspace.run(
    'get',
    'meetings.byRoom',
    JSON.stringify({ prefix: key, limit: 9 }),
    '--json',
  );
  expect(JSON.parse(output)).toEqual(page);
});
