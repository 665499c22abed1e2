import * as cg from '@decoraft/codegen'; import fs from 'node:fs'; import inspector from 'node:inspector/promises';
const s=new inspector.Session(); s.connect();
let first=true;
for (const f of ['timers','ranges','messages','named','operator','pages','tables']) { const src='/tmp/w/me2/test/state-machine/'+f, folder=src+'-zz'; fs.mkdirSync(folder); for(const n of fs.readdirSync(src)) if(!/test|generated|releases|decoraft/.test(n)) fs.cpSync(src+'/'+n,folder+'/'+n,{recursive:true});
 const t=[]; let c=process.cpuUsage(); const lap=()=>{const d=process.cpuUsage(c); t.push(Math.round((d.user+d.system)/1000)); c=process.cpuUsage();};
 const g=cg.createGenerator({cwd:folder,patterns:['*.{machine,service}.ts'],tsconfig:'/tmp/w/me2/test/tsconfig.classes.json'}); lap();
 let r=g.generate(); cg.writeFiles(r); lap(); r=g.generate(); lap(); cg.writeRelease(r.application.folder,cg.freeze(r.application)); lap(); cg.writeFiles(g.generate()); lap(); console.log(f,t); fs.rmSync(folder,{recursive:true});
 if(first){first=false; await s.post('Profiler.enable'); await s.post('Profiler.start');}
}
const {profile:p}=await s.post('Profiler.stop'); const by=new Map(p.nodes.map(n=>[n.id,n])); const tot={};
const walk=(n,seen)=>{const k=n.callFrame.functionName+' '+n.callFrame.url.split('/').slice(-2).join('/'); const fresh=!seen.has(k); if(fresh)seen.add(k); let t=n.hitCount; for(const c of n.children??[]) t+=walk(by.get(c),seen); if(fresh){tot[k]=(tot[k]||0)+t; seen.delete(k);} return t}; walk(p.nodes[0],new Set());
console.log(Object.entries(tot).sort((a,b)=>b[1]-a[1]).slice(0,45).map(e=>e[1]+' '+e[0]).join('\n'));
