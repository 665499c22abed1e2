# systems.ts passes the address of "http" and the path of "disk".
using Workerd = import "/workerd/workerd.capnp";

const config :Workerd.Config = (
  sockets = [(name = "http", service = "main")],
  services = [(name = "main", worker = .worker), (name = "disk", disk = (writable = true))],
);

const worker :Workerd.Worker = (
  compatibilityDate = "2026-06-01",
  modules = [(name = "main", esModule = embed "workerd.mjs")],
  bindings = [(name = "counters", durableObjectNamespace = "Counter")],
  durableObjectNamespaces = [(className = "Counter", uniqueKey = "counters", enableSql = true)],
  durableObjectStorage = (localDisk = "disk"),
);
