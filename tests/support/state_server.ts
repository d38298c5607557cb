// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A server with only the state API, for the upstream COSI suites and the state benchmark:
 * `state_server.ts --address HOST:PORT [--data DIRECTORY] [--store memory|sqlite|kv|etcd] [--etcd URL --name NAME --ttl SECONDS]`.
 * `--delays` logs the event loop delay on exit.
 * Without `--etcd` the kind `etcd` starts a local one in the data directory.
 *
 * @module
 */

import { monitorEventLoopDelay } from "node:perf_hooks";
import { parseArgs } from "node:util";
import { createLogger } from "../../lib/base/log.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { createStateService } from "../../lib/cosi/remote/service.ts";
import { openEtcdStore } from "../../lib/cosi/store/etcd/store.ts";
import { startEtcd } from "../../lib/cosi/store/etcd/child.ts";
import { openKvStore } from "../../lib/cosi/store/kv/store.ts";
import { openMemoryStore } from "../../lib/cosi/store/memory.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { closeAfter, type Store } from "../../lib/cosi/state/store.ts";
import { createRpcServer } from "../../lib/rpc/server.ts";
import { listenTcp } from "../../lib/rpc/stream/tcp.ts";

const { values } = parseArgs({
  args: Deno.args,
  options: {
    address: { type: "string", default: "127.0.0.1:6000" },
    data: { type: "string", default: "." },
    store: { type: "string", default: "memory" },
    etcd: { type: "string" },
    name: { type: "string", default: "server" },
    ttl: { type: "string", default: "5" },
    delays: { type: "boolean", default: false },
  },
});

// A fixed key, because the store holds only test data.
const keys = { current: new Uint8Array(32).fill(7) };

const log = createLogger({ level: "info" });

function fail(error: unknown): void {
  log.error("state failed", { error });
  Deno.exit(1);
}

async function openEtcd(): Promise<Store> {
  const child = values.etcd === undefined
    ? await startEtcd({ dataDirectory: `${values.data}/etcd` })
    : undefined;
  let isClosing = false;
  void child?.ended.then((printed) => isClosing || fail(new Error(`etcd ended: ${printed}`)));
  const store = await openEtcdStore({
    endpoints: [child?.endpoint ?? values.etcd ?? ""],
    keys,
    identity: values.name,
    leaseTtlSeconds: Number(values.ttl),
    onStandby: (active) => log.info("on standby", { reason: `"${active}" is active` }),
    onActive: () => log.info("active"),
    onLost: fail,
  });
  if (child === undefined) return store;
  return closeAfter(store, {
    async close() {
      isClosing = true;
      await child.close();
    },
  });
}

function openStore(): Promise<Store> | Store {
  switch (values.store) {
    case "memory":
      return openMemoryStore();
    case "sqlite":
      return openSqliteStore({ path: `${values.data}/state.db`, keys });
    case "kv":
      return openKvStore({ path: `${values.data}/state.kv`, keys });
    case "etcd":
      return openEtcd();
    default:
      throw new Error(`Unknown store "${values.store}"`);
  }
}

const state = await openState({
  store: await openStore(),
  log,
  onFailure: fail,
});
const colon = values.address.lastIndexOf(":");
const listener = listenTcp({
  hostname: values.address.slice(0, colon),
  port: Number(values.address.slice(colon + 1)),
});
const server = createRpcServer({ services: [createStateService(state)], log });
log.info("listening", { address: `127.0.0.1:${listener.port}` });
/**
 * Starts measuring the event loop delay, and returns a function that formats the result.
 *
 * It reports two figures: the timer delay, which includes time used by other processes on a busy
 * machine, and this process's own CPU time between two ticks.
 */
function measureDelays(): () => string {
  const delays = monitorEventLoopDelay({ resolution: 1 });
  delays.enable();
  const ownMs: number[] = [];
  const read = (): number =>
    Number(Deno.readTextFileSync("/proc/self/schedstat").split(" ")[0]) / 1e6;
  let last = read();
  setInterval(() => {
    const now = read();
    ownMs.push(now - last);
    last = now;
  }, 2);
  return () => {
    ownMs.sort((a, b) => a - b);
    const of = (share: number): string => {
      const own = ownMs[Math.min(ownMs.length - 1, Math.floor(ownMs.length * share / 100))] ?? 0;
      return `${share}%: ${(delays.percentile(share) / 1e6).toFixed(1)} (own ${own.toFixed(1)})`;
    };
    return [50, 99, 99.9, 100].map(of).join(", ");
  };
}

const delays = values.delays ? measureDelays() : undefined;
Deno.addSignalListener("SIGTERM", async () => {
  if (delays !== undefined) log.info("event loop held up, in ms", { reason: delays() });
  server.close();
  await state.close();
  Deno.exit(0);
});
await server.serve(listener);
