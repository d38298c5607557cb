// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import type { ClearedTarget } from "../../talos/target.ts";
import { type CallGuards, guardCalls } from "./calls.ts";
import type { Marker } from "./marker.ts";
import type { ConnectionAdapters } from "./ports.ts";

const TARGET = { machineId: "w1", address: "", boot: "1" } as ClearedTarget;
const OPTIONS = { signal: new AbortController().signal };
const UPGRADE = {
  image: "",
  running: "1.13.2",
  hasInstallArgs: false,
  state: "healthy",
  hasEtcd: false,
} as const;

/** Adapters that have every call, and record it. */
function setUp(failing = "") {
  const log: string[] = [];
  const record = (name: string) => (_target?: unknown, what?: unknown) => {
    log.push([name, Object(what).image ?? []].flat().join(" "));
    return name === failing ? Promise.reject(new Error(name)) : Promise.resolve();
  };
  const api = new Proxy({}, { get: (_, name) => record(String(name)) });
  const guards: CallGuards = {
    marker: api as Marker,
    checkLease: record("checkLease"),
    storeHooks: record("storeHooks"),
    installerOf: (machine) => `installer-of-${machine}`,
  };
  const calls = guardCalls({ talos: api, kubernetes: api } as ConnectionAdapters, guards);
  const changes = {
    applyConfiguration: () => calls.talos.applyConfiguration(TARGET, new Uint8Array(), OPTIONS),
    reboot: () => calls.talos.reboot(TARGET, OPTIONS),
    "replaceSystem installer-of-w1": () => calls.talos.replaceSystem(TARGET, UPGRADE, OPTIONS),
    bootNewSystem: () => calls.talos.bootNewSystem(TARGET, OPTIONS),
  };
  return { log, calls, changes };
}

Deno.test("a node is changed only after the Lease and its mark", async () => {
  for (const failing of ["", "checkLease", "beforeChange"]) {
    const { log, changes } = setUp(failing);
    for (const [name, change] of Object.entries(changes)) {
      await (failing === "" ? change() : assert.rejects(change()));
      const all = ["checkLease", "beforeChange", name];
      assert.deepEqual(log.splice(0), failing ? all.slice(0, all.indexOf(failing) + 1) : all);
    }
  }
});

Deno.test("no call installs, wipes or removes a machine", async () => {
  const { log, calls } = setUp();
  const all: Record<string, unknown> = { ...calls.talos, ...calls.kubernetes };
  const names =
    "install bootstrap reset destroyArray metaWrite etcdLeave etcdRemoveMember deleteNode";
  for (const name of names.split(" ")) {
    const call = all[name];
    if (typeof call === "function") await assert.rejects(call(TARGET), /wipes and removes no/);
  }
  assert.deepEqual(log, []);
});
