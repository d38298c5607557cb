// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the defragmentation controller on a fake etcd, in virtual time. @module */

import { ok, strictEqual } from "node:assert/strict";
import { CodedError } from "../../../lib/base/errors.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  EtcdDefragmentation,
  EtcdDefragmentationStatus,
} from "../../../resources/cluster/etcd_database.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { reconcile } from "../../rollout/disruption/testing_world.ts";
import { etcdDefragmentationController } from "./defragmentation.ts";
import { listUnavailable } from "./mutex.ts";
import { createDatabases, GIB } from "./testing_databases.ts";

/** A cluster whose files of 1 GiB are 70% free. The member on `a` leads. */
export function createSite(planes = "abc") {
  const site = createDatabases(planes);
  const { world, etcd } = site;
  world.put(RiskPolicy, "policy", { automaticDefragmentation: true });
  const calls: string[] = [];
  const hooks = { freeBytes: 10 * GIB, helps: true, onDefragment() {}, onDisarm() {} };
  /** Old revisions, which count as in use until a defragmentation follows their compaction. */
  const history = { bytes: 0, compactedBytes: 0, unreachable: "", calls: 0 };
  const status = async () => (await world.reader.find(EtcdDefragmentationStatus, "c"))?.spec;
  const talos = {
    ...site.talos,
    etcdFreeBytes: () =>
      hooks.freeBytes < 0
        ? Promise.reject(new Error("no mounts"))
        : Promise.resolve(hooks.freeBytes),
    etcdCompact: ({ machineId }: { machineId: string }) => {
      history.calls++;
      if (history.unreachable.includes(machineId)) {
        return Promise.reject(new CodedError("unavailable", "Connection refused"));
      }
      const answer = history.bytes > 0 ? "compacted" : "unchanged";
      history.compactedBytes += history.bytes;
      history.bytes = 0;
      return Promise.resolve<"compacted" | "unchanged">(answer);
    },
    etcdDefragment: async ({ machineId }: { machineId: string }) => {
      const { endpoints = [] } = (await world.reader.find(LoadBalancerConfig, "c"))?.spec ?? {};
      calls.push(endpoints.includes(`[${machineId}]:6443`) ? `${machineId} listed` : machineId);
      strictEqual((await status())?.run?.machine, machineId, "the intent is stored first");
      ok(listUnavailable(talos).includes(machineId));
      hooks.onDefragment();
      etcd.inUse -= history.compactedBytes;
      history.compactedBytes = 0;
      if (hooks.helps) etcd.sizes[machineId] = etcd.inUse;
    },
    etcdDisarm: () => {
      calls.push("disarm");
      hooks.onDisarm();
      return Promise.resolve(etcd.alarms.splice(0));
    },
  };
  const start = () => etcdDefragmentationController({ talos, clock: world.ports.clock });
  let controller = start();
  /** Reconciles every five seconds. The load balancer follows the status, unless it `lags`. */
  const pass = async (seconds: number, lags = false): Promise<string> => {
    for (let left = seconds; left > 0; left -= 5, world.nowMs += 5_000) {
      await site.poll();
      await reconcile(world, controller, EtcdDefragmentationStatus, "c");
      const out = lags ? "" : (await status())?.run?.machine;
      const endpoints = [...planes].filter((id) => id !== out).map((id) => `[${id}]:6443`);
      world.put(LoadBalancerConfig, "c", { endpoints });
    }
    return calls.join(" ");
  };
  const request = (spec = {}) =>
    world.put(EtcdDefragmentation, "c", { request: crypto.randomUUID(), ...spec });
  const fill = (inUse: number): void => {
    for (const id of planes) etcd.sizes[id] = 2 * GIB;
    etcd.inUse = inUse;
    etcd.alarms.push({ memberId: 1n, type: "NOSPACE" });
  };
  const restart = () => controller = start();
  return { ...site, talos, hooks, history, status, pass, request, fill, restart };
}

/** The result of {@linkcode createSite}. */
export type Site = ReturnType<typeof createSite>;
