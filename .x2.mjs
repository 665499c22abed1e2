import fs from 'node:fs'; import {posix as p} from 'node:path'; import {execSync} from 'node:child_process';
const files=execSync("git ls-files '*.test.ts'",{encoding:'utf8'}).trim().split('\n');
const memo=new Map(); const uses=f=>{ if(memo.has(f))return memo.get(f); memo.set(f,false); if(!fs.existsSync(f))return false; let r=false;
for(const [,s] of fs.readFileSync(f,'utf8').matchAll(/'(\.[^'\n]*\.(?:js|ts|mjs))'/g)){const t=p.join(p.dirname(f),s.replace(/\.js$/,'.ts')); if(t.includes('/src/'))continue; if(t.startsWith('test/')&&t.includes('/generated/')||uses(t))r=true;} memo.set(f,r); return r;};
const d={}; for(const l of fs.readFileSync('/tmp/ci-before.jsonl','utf8').trim().split('\n')){const x=JSON.parse(l);const f=x.id.split('#')[0];d[f]=(d[f]||0)+(x.durationMs||0);}
const u=files.filter(uses); console.error(u.length, u.reduce((a,f)=>a+(d[f]||0),0)/1000); fs.writeFileSync('/tmp/gen-tests.txt',u.map(f=>f+' '+Math.round((d[f]||0)/1000)).join('\n')+'\n');
